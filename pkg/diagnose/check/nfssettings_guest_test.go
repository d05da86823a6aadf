//go:build guest

package check

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/volume"
	csi "github.com/tarn-csi/tarn/proto/csi/v0"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// nfsHost is a storage host with one NFS volume, whose server's settings a test changes.
type nfsHost struct {
	doctor
	checker    *Checker
	volume, at string
}

// file creates a file until the end of the test, and calls reload after both changes.
func (h nfsHost) file(name, text string, reload func()) {
	h.Helper()
	h.must(nil, errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o644)))
	h.Cleanup(func() {
		h.must(nil, os.Remove(name))
		reload()
	})
	reload()
}

func (h nfsHost) reexport() { realhost.Sh(h, "exportfs", "-r") }

// restartMountd applies nfs.conf without the grace period that a restart of the server has.
func (h nfsHost) restartMountd() {
	own, _ := h.checker.host.nfsServer().Mountds()
	pid, err := strconv.Atoi(own)
	h.must(nil, err)
	h.must(nil, unix.Kill(pid, unix.SIGTERM))
	poll.Until(h, "the end of mountd", func() bool { return len(h.checker.host.processes("rpc.mountd")) == 0 })
	h.reexport()
	realhost.Sh(h, "rpc.mountd")
	poll.Until(h, "the start of mountd", func() bool {
		_, err := h.checker.host.nfsServer().Settings()
		return err == nil && h.checker.mountd().Status == OK
	})
}

func (h nfsHost) configure(text string) { h.file("/etc/nfs.conf.d/test.conf", text, h.restartMountd) }

// attach publishes the volume and mounts the path of the publish context.
func (h nfsHost) attach(options string) (string, error) {
	h.Helper()
	capability := h.capability()
	capability.GetMount().MountFlags = []string{options}
	r, err := h.controller().ControllerPublishVolume(h.Context(), &csi.ControllerPublishVolumeRequest{VolumeId: h.volume, NodeId: h.node, VolumeCapability: capability})
	if err != nil {
		return "", err
	}
	dir := h.TempDir()
	h.Cleanup(func() {
		_ = unix.Unmount(dir, unix.MNT_FORCE|unix.MNT_DETACH) // the mount may have failed
		h.must(h.controller().ControllerUnpublishVolume(context.Background(), &csi.ControllerUnpublishVolumeRequest{VolumeId: h.volume, NodeId: h.node}))
	})
	return dir, realhost.Run("mount", "-t", "nfs", "-o", "retry=0,actimeo=0,"+options, realdaemon.Address+":"+r.GetPublishInfo()["share"], dir)
}

// grantsAndRevokes verifies that a node can write exactly while the volume is published.
func (h nfsHost) grantsAndRevokes(options string) {
	h.Helper()
	dir, err := h.attach(options)
	h.must(nil, err)
	h.must(nil, os.Chmod(dir, 0o755))
	h.reexport() // as most zfs commands do
	h.must(nil, os.Chmod(dir, 0o750))
	h.unpublish(h.volume)
	if err := os.Chmod(dir, 0o700); !errors.Is(err, unix.ESTALE) && !errors.Is(err, unix.EACCES) {
		h.Errorf("a write after the unpublish: %v", err)
	}
}

func (h nfsHost) refuses(options, word string) {
	h.Helper()
	if _, err := h.attach(options); err == nil || !strings.Contains(err.Error(), "FailedPrecondition") || !strings.Contains(err.Error(), word) {
		h.Errorf("want a refusal that names %s: %v", word, err)
	}
}

func (h nfsHost) finding(name string) Finding {
	h.Helper()
	list := collect(h.T, h.checker.nfsSettings)
	h.checker.otherExports(h.checker.cfg.Pools[0], filepath.Dir(h.at), nil, func(f ...Finding) { list = append(list, f...) })
	return named(h.T, list, name)
}

func TestSettingsOfARealNFSServer(t *testing.T) {
	dir, err := os.MkdirTemp("", "check-")
	if err != nil {
		t.Fatal(err)
	}
	pool := realdaemon.Pool{Name: "tarnsettings", Dir: dir}
	h := nfsHost{
		doctor:  doctor{T: t, pool: pool, daemon: &realdaemon.Daemon{Dir: dir, Pool: "p=" + pool.Parent(), Args: []string{"--protocols", "nfs", "--reconcile-interval", "12h"}}},
		checker: New(config.Config{Pools: []config.Pool{{Name: "p", Addresses: []string{realdaemon.Address}, ISCSIPort: volume.DefaultISCSIPort}}}, nil),
	}
	h.must(nil, h.pool.Up(t.Context()))
	t.Cleanup(func() {
		h.daemon.Kill()
		realhost.Unmounting(t, "zfs", "unmount", pool.Name)
		h.must(nil, errors.Join(h.pool.Down(context.Background()), realdaemon.RemoveDir(dir)))
	})
	h.must(nil, h.daemon.Start(t.Context()))
	h.node = "node-1@" + realdaemon.Address
	h.volume = h.publish("nfs")
	h.unpublish(h.volume)
	h.at = strings.TrimSpace(realhost.Sh(t, "zfs", "get", "-H", "-o", "value", "mountpoint", pool.Parent()+"/check-nfs"))
	// After many changes of the exports, the kernel's cache holds the volume for some seconds.
	defer poll.Retry(t, "the deletion of the volume", func() error {
		_, err := h.controller().DeleteVolume(t.Context(), &csi.DeleteVolumeRequest{VolumeId: h.volume})
		if status.Code(err) != codes.Unavailable {
			h.must(nil, err)
		}
		return err
	})
	run := func(name string, test func(nfsHost)) {
		t.Run(name, func(t *testing.T) {
			h := h
			h.T = t
			test(h)
		})
	}

	run("fsid=root", func(h nfsHost) {
		h.file("/etc/exports.d/other.exports", dir+" 198.51.100.0/24(ro,no_subtree_check,fsid=root)\n", h.reexport)
		h.refuses("vers=4.2", "fsid=0")
		want(h.T, h.finding("nfs path of p"), Fail, "198.51.100.0/24:"+dir)
		h.grantsAndRevokes("vers=3,nolock")
	})
	run("Kerberos above the volume", func(h nfsHost) {
		h.file("/etc/exports.d/other.exports", filepath.Dir(h.at)+" *(ro,no_subtree_check,sec=krb5)\n", h.reexport)
		if _, err := h.attach("vers=4.2,sec=sys"); err == nil {
			h.Error("the volume can be mounted, so the warning is wrong")
		}
		want(h.T, h.finding("nfs path of p"), Warn, "sec=sys")
	})
	run("state-directory-path", func(h nfsHost) {
		h.configure("[mountd]\nstate-directory-path=" + dir + "\n")
		h.grantsAndRevokes("vers=4.2")
		h.file("/etc/nfs.conf.d/zz.conf", "[mountd]\nstate-directory-path=/var/lib/nfs\n", func() {})
		h.grantsAndRevokes("vers=4.2")
		want(h.T, h.finding("nfs state directory"), Warn, "restart")
	})
	run("rootdir", func(h nfsHost) {
		h.configure("[exports]\nrootdir=" + dir + "\n")
		h.grantsAndRevokes("vers=4.2")
		h.grantsAndRevokes("vers=3,nolock")
		want(h.T, h.finding("nfs path of p"), OK)
	})
	run("rootdir elsewhere", func(h nfsHost) {
		h.configure("[exports]\nrootdir=/usr\n")
		h.refuses("vers=4.2", "rootdir=/usr")
		want(h.T, h.finding("nfs path of p"), Fail, "rootdir=/usr")
	})
	run("manage-gids", func(h nfsHost) {
		h.configure("[mountd]\nmanage-gids=y\n")
		mounted, err := h.attach("vers=4.2")
		h.must(nil, errors.Join(err, os.Chown(h.at, 0, 5000), os.Chmod(h.at, 0o770)))
		h.must(nil, os.Chmod(filepath.Dir(mounted), 0o755))
		writes := func(gid uint32) bool {
			pod := exec.Command("touch", filepath.Join(mounted, strconv.Itoa(int(gid))))
			pod.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 4000, Gid: gid, Groups: []uint32{5000}}}
			return pod.Run() == nil
		}
		if additional, primary := writes(4000), writes(5000); additional || !primary {
			h.Errorf("an additional group writes: %t; the primary group writes: %t", additional, primary)
		}
		want(h.T, h.finding("nfs groups"), Warn, "manage-gids=n", "test.conf")
	})
	run("mountd of a container", func(h nfsHost) {
		own, _ := h.checker.host.nfsServer().Mountds()
		other := exec.Command("rpc.mountd", "--foreground", "--no-nfs-version", "3")
		other.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNET}
		h.must(nil, other.Start())
		defer other.Wait()
		defer other.Process.Kill()
		pid, err := strconv.Atoi(own)
		h.must(nil, errors.Join(err, unix.Kill(pid, unix.SIGTERM)))
		defer realhost.Sh(h, "rpc.mountd")
		poll.Until(h, "the end of the host's mountd", func() bool {
			list := h.checker.host.processes("rpc.mountd")
			return len(list) == 1 && list[0].pid == other.Process.Pid
		})
		if _, err := h.attach("vers=4.2,soft,timeo=10"); err == nil || !strings.Contains(err.Error(), "mountd is not running") {
			h.Errorf("the publish returned %v", err)
		}
		want(h.T, h.checker.mountd(), Fail, "does not run")
		h.unpublish(h.volume)
	})
}
