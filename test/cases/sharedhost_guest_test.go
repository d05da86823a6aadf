//go:build guest

package cases

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestSecondDaemonOfAnInstanceIsRefused(t *testing.T) {
	v := newNFS(t, newAPI(), "first")
	v.publish()
	parent := host.Pool.Name + "/second"
	realhost.Sh(t, "zfs", "create", "-o", "canmount=off", parent)
	defer realhost.Sh(t, "zfs", "destroy", "-r", parent)
	second := &realdaemon.Daemon{Dir: t.TempDir(), Pool: "p=" + parent, Args: []string{"--mode", "controller", "--protocols", "nfs"}}
	err := second.Start(soon(t))
	second.Kill()
	if err == nil || !strings.Contains(second.Log(), "--instance") {
		t.Errorf("the second daemon was not refused with advice: %v", err)
	}
	if out, err := second.Command(soon(t), "check"); err == nil || !strings.Contains(out, "--instance") {
		t.Errorf("tarn check: %v\n%s", err, out)
	}
	// This command has the first daemon's parent, but neither its socket nor its runDir.
	second.Pool = host.Daemon.Pool
	if _, err := second.Command(soon(t), "unpublish", v.id, "node-1"); err == nil || !strings.Contains(err.Error(), "--endpoint") {
		t.Errorf("tarn unpublish behind the daemon: %v", err)
	}
	if got := clients(t, v.info["share"]); len(got) != 1 {
		t.Errorf("the first daemon's volume is exported to %q", got)
	}
	v.unpublish()
	v.remove()
}

// Every user can create files in /run/lock.
func TestFileInRunLockDoesNotStopPublishing(t *testing.T) {
	v := newBlock(t, newAPI(), "runlock")
	f, err := os.Create("/run/lock/tarn-configfs.lock")
	step(t, err)
	step(t, unix.Flock(int(f.Fd()), unix.LOCK_EX))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err = v.p.ControllerPublishVolume(ctx, v.publishRequest())
	step(t, f.Close())
	step(t, os.Remove(f.Name()))
	v.ok("ControllerPublishVolume", err)
	v.unpublish()
	v.remove()
}

func TestOpenDeviceIsNotRecreated(t *testing.T) {
	v := newBlock(t, newAPI(), "held")
	link := "/dev/zvol/" + v.dataset()
	poll.Until(t, "the device appears", func() bool { return exists(link) })
	realhost.Sh(t, "udevadm", "settle", "--timeout=60")
	f, err := os.Open(link)
	step(t, err)
	step(t, os.Remove(link))
	dir, restore := replaceTool(t, "zfs", `[[ $* != *volmode=none* ]] || : >"$dir/recreated"; exec "$real" "$@"`)
	if _, err := v.p.ControllerPublishVolume(soon(t), v.publishRequest()); err != nil {
		t.Errorf("the link was not restored: %v", err)
	}
	restore()
	step(t, f.Close())
	if exists(filepath.Join(dir, "recreated")) {
		t.Error("the device was recreated while it was open")
	}
	v.unpublish()
	v.remove()
}

// Without help, a client waits two minutes for mountd.
func TestNFSClientContinuesAfterALateMount(t *testing.T) {
	parent, key := host.Pool.Name+"/late", filepath.Join(t.TempDir(), "key")
	write(t, key, strings.Repeat("k", 32))
	realhost.Sh(t, "zfs", "create", "-o", "encryption=on", "-o", "keyformat=raw", "-o", "keylocation=file://"+key, parent)
	d := startDaemon(t, "late", "p="+parent, func() error { return realhost.Run("zfs", "destroy", "-r", parent) }, "--protocols", "nfs")
	v := newNFS(t, inV1(daemonConn{d}), "late")
	v.up()
	share := v.info["share"]
	unmount := func(dir string) {
		poll.Retry(t, dir+" is unmounted", func() error {
			realhost.FlushExports(t)
			return unix.Unmount(dir, 0)
		})
	}
	continuesAfter := func(verb, dataset string) {
		done := make(chan error, 1)
		go func() { done <- os.Mkdir(filepath.Join(v.target(), verb), 0o755) }()
		poll.Until(t, "the kernel waits for mountd", func() bool {
			requests, err := os.ReadFile("/proc/net/rpc/nfsd.fh/channel")
			step(t, err)
			return len(requests) > 0
		})
		realhost.Sh(t, "zfs", verb, dataset)
		began := time.Now()
		select {
		case err := <-done:
			step(t, err)
			t.Logf("the client continued %s after zfs %s", time.Since(began), verb)
		case <-time.After(30 * time.Second):
			t.Fatalf("the client still hangs 30 seconds after zfs %s", verb)
		}
	}
	unmount(share)
	continuesAfter("mount", parent+"/late")

	d.Kill()
	unmount(share)
	unmount(filepath.Dir(share))
	realhost.Sh(t, "zfs", "unload-key", parent)
	ready := make(chan error, 1)
	go func() { ready <- d.Start(soon(t)) }()
	poll.Until(t, "the daemon misses the key", func() bool { return strings.Contains(d.Log(), "zfs load-key") })
	continuesAfter("load-key", parent)
	step(t, <-ready)
	v.down()
}
