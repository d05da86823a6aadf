//go:build guest && long

package e2e

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// Encrypted volumes are created under another name, and a locked filesystem is not mounted.
func TestTopFollowsEncryptedVolumesThroughTheTrash(t *testing.T) {
	startPlugins(t, "--http-address", pagesAt, "--volume-metrics-limit", "100", "--reconcile-interval", "20s")
	top := startTop(t, host.Pool)
	class := map[string]string{"keepDeleted": "1h", "relock": "onUnpublish"}
	both := []*testVolume{createClaimed(t, kinds[0].withKey(), class), createClaimed(t, kinds[3].withKey(), class)}
	top.use(transferBytes, both...)
	realhost.Sh(t, "zfs", "snapshot", both[0].datasetName()+"@top")
	transfer(t, both[0].data())
	transfer(t, both[1].data())
	realhost.Sh(t, "zpool", "sync", host.Pool.Name)
	checkUsageOverHTTP(t, both)
	realhost.Sh(t, "zfs", "destroy", both[0].datasetName()+"@top")
	wantPrinted(t, "shop/block", "top", "--interval", "100ms", "--allow-unsafe-counters")
	for _, l := range both {
		l.down()
		tarn(t, "trash", "restore", l.id)
	}
	top.use(3*transferBytes, both...)
	for _, l := range both {
		l.down()
	}
	tarn(t, "trash", "empty", "--yes")
}

// checkUsageOverHTTP compares the metrics and the page with ZFS. Each volume has had two transfers.
func checkUsageOverHTTP(t *testing.T, both []*testVolume) {
	t.Helper()
	var metrics string
	poll.Within(rpcTimeout).Until(t, "the daemon lists the pool", func() bool {
		_, metrics, _ = get("/metrics")
		return strings.Contains(metrics, "\ntarn_volume_metrics_current 1\n")
	})
	for _, l := range both {
		space := strings.Fields(realhost.Sh(t, "zfs", "list", "-Hpo", "used,usedbysnapshots", l.datasetName()))
		want := map[string]float64{"written_bytes_total": 2 * transferBytes}
		for i, name := range []string{"used_bytes", "snapshot_bytes"} {
			want[name] = must[float64](t, name)(strconv.ParseFloat(space[i], 64))
		}
		for name, value := range want {
			_, rest, _ := strings.Cut(metrics, fmt.Sprintf("tarn_volume_%s{claim=%q,namespace=\"shop\",pool=\"p\",volume=%q} ", name, l.kind.word(), l.id))
			line, _, _ := strings.Cut(rest, "\n")
			if got, err := strconv.ParseFloat(line, 64); err != nil || math.Abs(got-value) > transferBytes/8 { // metadata can still change
				t.Errorf("%s of %s is %q, want %.0f", name, l.id, line, value)
			}
		}
	}
	poll.Within(rpcTimeout).Until(t, "the page shows the usage", func() bool {
		_, page, err := get("/")
		return err == nil && strings.Contains(page, "shop/block") && strings.Contains(page, "The I/O is the average") && !strings.Contains(page, "missing or stale")
	})
}

// barePool has no daemon. Its volumes have only the properties that tarn top needs.
type barePool struct {
	realdaemon.Pool
	t *testing.T
}

func newBarePool(t *testing.T) barePool {
	t.Helper()
	p := barePool{realdaemon.Pool{Name: "top", Dir: must[string](t, "create a folder")(os.MkdirTemp("", "top-"))}, t}
	if err := p.Up(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(p.Down(context.Background()), realdaemon.RemoveDir(p.Dir)); err != nil {
			t.Error(err)
		}
	})
	// zfs(8) would read the whole mount table for each mount.
	realhost.Sh(t, "zfs", "set", "mountpoint=legacy", p.Parent())
	return p
}

func (p barePool) dir(name string) string { return filepath.Join(p.Dir, "volumes", name) }

func (p barePool) add(name string) error {
	return errors.Join(os.MkdirAll(p.dir(name), 0o755),
		realhost.Run("zfs", "create", "-o", "tarn:name="+name, "-o", `tarn:owner={"claim":"`+name+`"}`, p.Parent()+"/"+name))
}

func (p barePool) mount(name string) error {
	return unix.Mount(p.Parent()+"/"+name, p.dir(name), "zfs", 0, "")
}

func (p barePool) unmount(name string) error { return unix.Unmount(p.dir(name), 0) }

func (p barePool) check(errs ...error) {
	p.t.Helper()
	if err := errors.Join(errs...); err != nil {
		p.t.Fatal(err)
	}
}

// touch writes and reads 1,000 bytes.
func (p barePool) touch(name string) {
	p.t.Helper()
	p.check(os.WriteFile(p.dir(name)+"/data", make([]byte, 1000), 0o600))
	must[[]byte](p.t, "read")(os.ReadFile(p.dir(name) + "/data"))
}

// ZFS reuses the IDs of destroyed datasets after an import.
func TestTopFollowsReusedIDs(t *testing.T) {
	p := newBarePool(t)
	file := filepath.Join(t.TempDir(), "tarn.yaml")
	p.check(os.WriteFile(file, []byte(realdaemon.OneHost), 0o600)) // a listed pool may be absent
	top := startTop(t, p.Pool, "--config", file)
	nameByID, written := map[string]string{}, map[string]float64{}
	for i := range 20 {
		name := fmt.Sprint("v", i)
		realhost.Unmounting(t, "zpool", "export", p.Name)
		realhost.Sh(t, "zpool", "import", "-o", "cachefile=none", "-d", p.Dir, p.Name)
		p.check(p.add(name), p.mount(name))
		p.touch(name) // the listing can still have the previous volume
		top.awaitClaim(name)
		id := realhost.Sh(t, "zfs", "list", "-Ho", "objsetid", p.Parent()+"/"+name)
		top.mu.Lock()
		early := top.totals[name].WrittenBytes
		top.mu.Unlock()
		p.touch(name)
		top.wantWritten(name, early+1000)
		p.check(p.unmount(name), realhost.Run("zfs", "destroy", p.Parent()+"/"+name))
		if former, reused := nameByID[id]; reused {
			top.wantWritten(former, written[former])
			return
		}
		nameByID[id], written[name] = name, early+1000
	}
	t.Errorf("ZFS has reused none of %q", nameByID)
}

func TestTopStartsNoProcessForManyVolumes(t *testing.T) {
	p := newBarePool(t)
	each := func(do func(name string) error) {
		fill(t, 0, moreVolumes, func(_ *testing.T, i int) error { return do(fmt.Sprint("v", i)) })
	}
	each(p.add)
	each(p.mount)
	defer each(p.unmount)
	p.touch("v1") // before the start, so it must not count
	top := startTop(t, p.Pool)
	watch := must[*realdaemon.Children](t, "watch tarn top")(realdaemon.WatchChildren(top.pid))
	defer watch.Close()
	u := top.refresh()
	t.Logf("a refresh takes %.2f s", u.Seconds)
	if len(u.Volumes) != moreVolumes {
		t.Fatalf("tarn top shows %d volumes", len(u.Volumes))
	}
	p.touch("v1")
	top.wantWritten("v1", 1000)
	p.check(p.unmount("v1"), p.mount("v1"), p.add("new"), p.mount("new"))
	defer func() { p.check(p.unmount("new")) }()
	top.awaitClaim("new")
	p.touch("v1")
	p.touch("new")
	top.wantWritten("v1", 2000)
	top.wantWritten("new", 1000)
	top.wantWritten("v0", 0)
	if direct, others, err := watch.Take(t.Context()); len(direct)+len(others) > 0 || err != nil {
		t.Errorf("tarn top has started %q and %q: %v", direct, others, err)
	}
}
