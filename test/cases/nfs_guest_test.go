//go:build guest

package cases

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// clients returns the clients that path is exported to.
func clients(t *testing.T, path string) (list []string) {
	t.Helper()
	for _, line := range exportsOf(t, path) {
		client, _, _ := strings.Cut(line, "(")
		list = append(list, client)
	}
	slices.Sort(list)
	return list
}

func (v *vol) publishTo(node string) {
	v.t.Helper()
	r := v.publishRequest()
	r.NodeId = node
	must[*csi.ControllerPublishVolumeResponse](v.t, node)(v.p.ControllerPublishVolume(soon(v.t), r))
}

func (v *vol) unpublishFrom(node string) {
	v.t.Helper()
	must[*csi.ControllerUnpublishVolumeResponse](v.t, node)(v.p.ControllerUnpublishVolume(soon(v.t),
		&csi.ControllerUnpublishVolumeRequest{VolumeId: v.id, NodeId: node}))
}

// An export to an IPv6 address grants access to exactly that address.
func TestC19IPv6ClientsAreExportedWhole(t *testing.T) {
	for _, p := range []plugin{oldAPI(), newAPI()} {
		v := newVol(t, p, creation("c19", "nfs", 64*mib, multiWriter()))
		share := filepath.Join(host.Pool.Dir, v.dataset())
		nodes := []string{"node-4@192.0.2.21", "node-6@2001:db8:7::12"}
		for _, node := range nodes {
			v.publishTo(node)
		}
		if got := clients(t, share); !slices.Equal(got, []string{"192.0.2.21", "2001:db8:7::12"}) {
			t.Errorf("mountd serves %q", got)
		}
		for _, node := range nodes {
			v.unpublishFrom(node)
		}
		if got := clients(t, share); len(got) != 0 {
			t.Errorf("unpublished, and mountd serves %q", got)
		}
		v.remove()
	}
}

func services(t *testing.T, verb string, names ...string) {
	t.Helper()
	root, err := realdaemon.Root()
	step(t, err)
	realhost.Sh(t, filepath.Join(root, "hack/vm/services"), append([]string{verb}, names...)...)
}

// Exports survive an NFS server restart. A reconcile or the next publish restores a lost
// export with the same options.
func TestC20ExportsOutliveTheServersRestart(t *testing.T) {
	d := ownDaemon(t, "c20", "--reconcile-interval", "2s")
	v := newVol(t, inV1(daemonConn{d}), creation("pvc-n", "nfs", 64*mib, multiWriter()))
	v.up()
	share := filepath.Join(host.Pool.Dir, host.Pool.Name, "c20/pvc-n")
	before := exportsOf(t, share)
	if len(before) != 1 {
		t.Fatalf("mountd serves %q", before)
	}
	f, err := os.Create(v.data())
	step(t, err)
	defer f.Close()
	writing := func(text string) {
		t.Helper()
		_, err := f.WriteString(text)
		step(t, err)
		step(t, f.Sync())
	}
	writing("before")
	services(t, "restart", "nfs")
	if got := exportsOf(t, share); !slices.Equal(got, before) {
		t.Errorf("after the restart mountd serves %q, and served %q", got, before)
	}
	writing(", after the restart")

	// The periodic reconcile restores a lost export.
	lose := func() {
		t.Helper()
		files, err := filepath.Glob("/etc/exports.d/tarn-*")
		if err != nil || len(files) == 0 {
			t.Fatalf("no file holds the export: %v", err)
		}
		for _, file := range files {
			step(t, os.Remove(file))
		}
		realhost.Sh(t, "exportfs", "-ua")
	}
	lose()
	poll.Until(t, "the daemon exports again by itself", func() bool { return slices.Equal(exportsOf(t, share), before) })
	// The daemon changes mountd's table first. The kernel can deny the client until the daemon has flushed its caches too.
	reconciles := func() int { return strings.Count(d.Log(), "reconcile ended") }
	ended := reconciles()
	poll.Until(t, "the end of that reconcile", func() bool { return reconciles() > ended })
	writing(", after the loss")

	// Without the periodic reconcile, publishing to another node restores it.
	d.Kill()
	d.Args = append(d.Args, "--reconcile-interval", "12h")
	step(t, d.Start(soon(t)))
	lose()
	if got := clients(t, share); len(got) != 0 {
		t.Fatalf("still served to %q, so nothing was lost", got)
	}
	v.publishTo("node-2@127.0.0.2")
	if got := clients(t, share); !slices.Equal(got, []string{"127.0.0.1", "127.0.0.2"}) {
		t.Errorf("mountd serves %q", got)
	}
	if got := exportsOf(t, share); !slices.Contains(got, before[0]) {
		t.Errorf("mountd serves %q, and served %q", got, before)
	}
	writing(", after the publish")
	second := *v
	second.dir = v.dir + "-n2"
	step(t, os.MkdirAll(second.staging(), 0o755))
	second.stage()
	wantText(t, filepath.Join(second.staging(), "keep.txt"), "before, after the restart, after the loss, after the publish")
	second.unstage()
	step(t, f.Close())
	v.nodeUnpublish()
	v.unstage()
	v.unpublishFrom("node-2@127.0.0.2")
	v.unpublish()
	v.remove()
}

// mountTools counts the processes of mount(8) and related tools.
func mountTools(t *testing.T) (n int) {
	t.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/comm")
	step(t, err)
	for _, file := range files {
		if b, err := os.ReadFile(file); err == nil && strings.HasPrefix(string(b), "mount") && strings.TrimSpace(string(b)) != "mountd" {
			n++
		}
	}
	return n
}

// metrics returns a daemon's page of metrics.
func metrics(t *testing.T, address string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(soon(t), http.MethodGet, "http://"+address+"/metrics", nil)
	step(t, err)
	answer, err := http.DefaultClient.Do(request)
	step(t, err)
	text, err := io.ReadAll(answer.Body)
	step(t, errors.Join(err, answer.Body.Close()))
	return string(text)
}

// metric returns the value of a metric. The name includes any labels.
func metric(t *testing.T, address, name string) float64 {
	t.Helper()
	for line := range strings.Lines(metrics(t, address)) {
		if value, found := strings.CutPrefix(line, name+" "); found {
			n, err := strconv.ParseFloat(strings.TrimSpace(value), 64)
			step(t, err)
			return n
		}
	}
	t.Fatalf("%s is not shown", name)
	return 0
}

// A mount from an unresponsive server ends with its RPC and does not block other volumes.
func TestC35AMountFromADeadServerEnds(t *testing.T) {
	const pages = "127.0.0.1:9835"
	d := ownDaemon(t, "c35", "--http-address", pages)
	dead, well := newNFS(t, inV0(daemonConn{d}), "c35-dead"), newNFS(t, inV1(daemonConn{d}), "c35-well")
	dead.publish()
	well.publish()
	well.stage()
	well.unstage()
	goroutines := metric(t, pages, "go_goroutines")
	dead.info["server"] = "127.0.0.3" // the same server, at an address that can be silenced
	tools := mountTools(t)
	speak := realhost.Silence(t, "127.0.0.3")
	for range 3 {
		var err error
		var begin time.Time
		poll.Until(t, "the call before has ended", func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
			defer cancel()
			begin = time.Now()
			_, err = dead.p.NodeStageVolume(ctx, dead.stageRequest())
			return status.Code(err) != codes.Aborted
		})
		wantCode(t, "the dead server", err, "", codes.DeadlineExceeded)
		if took := time.Since(begin); took < 3*time.Second {
			t.Errorf("it took %s, so the server answers", took)
		}
		well.stage()
		write(t, filepath.Join(well.staging(), "keep.txt"), "kept")
		well.unstage()
	}
	poll.Until(t, "the tools have ended", func() bool { return mountTools(t) <= tools })
	poll.Until(t, "there are no more goroutines than before", func() bool { return metric(t, pages, "go_goroutines") <= goroutines })
	if at := mounts(t, dead.staging()); len(at) != 0 {
		t.Errorf("mounted: %+v", at)
	}
	speak()
	poll.Retry(t, "the last call has ended", dead.tryStage)
	dead.unstage()
	for _, v := range []*vol{dead, well} {
		v.unpublish()
		v.remove()
	}
}
