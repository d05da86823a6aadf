//go:build guest

package e2e

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/poll"
)

// runningTop adds up the measurements of a running `tarn top`.
type runningTop struct {
	t   *testing.T
	pid int

	mu           sync.Mutex
	measurements int
	last         report.Usage
	// totals is keyed by claim. Its values are not per second.
	totals map[string]report.Rates
}

// startTop runs `tarn top` until the test ends, and then checks that it has started no process.
func startTop(t *testing.T, pool realdaemon.Pool, args ...string) *runningTop {
	t.Helper()
	binary := filepath.Join(must[string](t, "find the program")(realdaemon.Root()), "bin", "tarn")
	args = append(args, "--allow-unsafe-counters", "-o", "json", "--pool", "p="+pool.Parent(), "--address", realdaemon.Address, "--run-dir", t.TempDir())
	cmd := exec.Command(binary, append([]string{"top", "--count", "0", "--interval", "500ms"}, args...)...)
	// These are the only programs that the command can find, and they leave a mark.
	tools := t.TempDir()
	for _, tool := range []string{"zfs", "zpool"} {
		if err := os.WriteFile(filepath.Join(tools, tool), []byte("#!/bin/sh\n: >"+tools+"/started\nexit 1\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	var stderr bytes.Buffer
	cmd.Env, cmd.Stderr = append(os.Environ(), "PATH="+tools), &stderr
	out := must[io.ReadCloser](t, "open a pipe")(cmd.StdoutPipe())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	top := &runningTop{t: t, pid: cmd.Process.Pid, totals: map[string]report.Rates{}}
	var reader errgroup.Group
	reader.Go(func() error { return top.follow(out) })
	t.Cleanup(func() {
		defer time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() }).Stop()
		if err := errors.Join(cmd.Process.Signal(os.Interrupt), reader.Wait(), cmd.Wait()); err != nil {
			t.Errorf("tarn top: %v: %s", err, &stderr)
		}
		if _, err := os.Stat(tools + "/started"); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("tarn top has run zfs or zpool: %v", err)
		}
	})
	top.refresh()
	return top
}

func (r *runningTop) follow(out io.Reader) error {
	for d := json.NewDecoder(out); d.More(); {
		var u report.Usage
		if err := d.Decode(&u); err != nil {
			return err
		}
		r.mu.Lock()
		r.last = u
		r.measurements++
		for _, v := range u.Volumes {
			sum := r.totals[v.Owner.Claim]
			r.totals[v.Owner.Claim] = report.Rates{
				Reads: sum.Reads + v.Reads*u.Seconds, ReadBytes: sum.ReadBytes + math.Round(v.ReadBytes*u.Seconds),
				Writes: sum.Writes + v.Writes*u.Seconds, WrittenBytes: sum.WrittenBytes + math.Round(v.WrittenBytes*u.Seconds),
			}
		}
		r.mu.Unlock()
	}
	return nil
}

func (r *runningTop) await(what string, ok func() bool) {
	r.t.Helper()
	limit := rpcTimeout
	if !testing.Short() {
		limit = 15 * time.Minute // a slow listing of thousands of volumes delays the next one by five minutes
	}
	poll.Within(limit).Until(r.t, what, func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return ok()
	})
}

// refresh waits until all earlier I/O has been measured, and returns the last measurement.
func (r *runningTop) refresh() (last report.Usage) {
	r.t.Helper()
	now := time.Now()
	seen := -1
	r.await("tarn top refreshes", func() bool {
		if last = r.last; seen < 0 && last.Time.After(now) {
			seen = r.measurements
		}
		return seen >= 0 && r.measurements > seen
	})
	return last
}

func (r *runningTop) awaitClaim(claim string) {
	r.t.Helper()
	r.refresh()
	r.await("tarn top shows "+claim, func() bool {
		return slices.ContainsFunc(r.last.Volumes, func(v report.VolumeUsage) bool { return v.Owner.Claim == claim })
	})
}

// wantWritten checks the bytes that a claim has written since the start, and that it has read as many.
func (r *runningTop) wantWritten(claim string, bytes float64) {
	r.t.Helper()
	r.refresh()
	r.mu.Lock()
	defer r.mu.Unlock()
	got := r.totals[claim]
	r.t.Logf("%s: %+v", claim, got)
	// udev reads a new disk, so there can be more reads.
	if got.WrittenBytes != bytes || got.ReadBytes < bytes || bytes > 0 && (got.Reads < 0.9 || got.Writes < 0.9) {
		r.t.Errorf("%s has %+v, want %.0f bytes in each direction", claim, got, bytes)
	}
}

const transferBytes = 4 << 20

// transfer writes and reads transferBytes past the client's cache.
func transfer(t *testing.T, path string) {
	t.Helper()
	data := must[[]byte](t, "allocate aligned memory")(unix.Mmap(-1, 0, transferBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE))
	must[int](t, "random data")(rand.Read(data))
	f := must[*os.File](t, "open")(os.OpenFile(path, os.O_RDWR|os.O_CREATE|unix.O_DIRECT, 0o600))
	must[int](t, "write")(f.WriteAt(data, 0))
	must[int](t, "read")(f.ReadAt(data, 0))
	if err := errors.Join(f.Close(), unix.Munmap(data)); err != nil {
		t.Fatal(err)
	}
}

// createClaimed creates a volume whose claim has the short name of its kind.
func createClaimed(t *testing.T, k kind, class map[string]string) *testVolume {
	t.Helper()
	parameters := map[string]string{"csi.storage.k8s.io/pvc/namespace": "shop", "csi.storage.k8s.io/pvc/name": k.word()}
	maps.Copy(parameters, class)
	return createV1(t, k, "top-"+k.word(), k.sizeBytes, nil, parameters)
}

// use mounts volumes and runs one transfer on each. total is what each has written by then.
func (r *runningTop) use(total float64, volumes ...*testVolume) {
	r.t.Helper()
	for _, l := range volumes {
		l.up()
	}
	for _, l := range volumes {
		r.awaitClaim(l.kind.word())
		transfer(r.t, l.data())
		r.wantWritten(l.kind.word(), total)
	}
}

// The volumes are created while the command runs, and are used through nfsd and LIO.
func TestTopReadsNoUnsafeCounters(t *testing.T) {
	version := must[string](t, "read the version")(zfs.ModuleVersion())
	out, err := exec.Command(filepath.Join(must[string](t, "find the program")(realdaemon.Root()), "bin", "tarn"), "top", "--interval", "100ms",
		"--pool", "p="+host.Pool.Parent(), "--address", realdaemon.Address, "--run-dir", t.TempDir()).CombinedOutput()
	if isRefused := err != nil && strings.Contains(string(out), "allowUnsafeCounters"); isRefused != strings.HasPrefix(version, "2.1.") {
		t.Errorf("with OpenZFS %s, the command printed %s: %v", version, out, err)
	}
}

func TestTopCountsTheIOOfNodes(t *testing.T) {
	top := startTop(t, host.Pool)
	nfs, block := createClaimed(t, kinds[0], nil), createClaimed(t, kinds[3], nil)
	top.use(transferBytes, nfs, block)
	nfs.down()
	block.down()
}
