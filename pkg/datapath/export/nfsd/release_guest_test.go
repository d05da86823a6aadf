//go:build guest

package nfsd

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// poolName is the pool that TestMain in package nfsd_test creates. The tests of that
// package restart the server, and run after the tests in this file.
const poolName = "tarn-nfs-test"

// guest holds the test fixtures for the guest machine.
type guest struct {
	*testing.T
	*Releaser
	zfs     *zfs.Client
	poolDir string
}

func newGuest(t *testing.T) guest {
	t.Helper()
	log := logrus.New()
	log.SetOutput(io.Discard)
	r := run.New(log)
	c, err := zfs.New(r, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	dir, mounted, err := c.MountedAt(t.Context(), poolName)
	if err != nil || !mounted {
		t.Fatalf("pool %s is not mounted: %v", poolName, err)
	}
	return guest{t, NewReleaser(), c, dir}
}

func (g guest) must(errs ...error) {
	g.Helper()
	for _, err := range errs {
		if err != nil {
			g.Fatal(err)
		}
	}
}

const exportOptions = "rw,sync,no_subtree_check,mountpoint,sec=sys,no_root_squash"

// exported creates a filesystem, exports it to this host and mounts it over NFS.
func (g guest) exported(name string) (dataset, dir, mountpoint string) {
	g.Helper()
	dataset, dir = poolName+"/"+name, filepath.Join(g.poolDir, name)
	g.must(g.zfs.Create(g.Context(), zfs.Spec{Name: dataset}), g.zfs.Mount(g.Context(), dataset, dir, true))
	g.must(os.WriteFile(filepath.Join(dir, "file"), []byte("data"), 0o644))
	g.must(realhost.Run("exportfs", "-o", exportOptions, "127.0.0.1:"+dir))
	mountpoint = g.TempDir()
	g.must(realhost.Run("mount", "-t", "nfs4", "-o", "vers=4.2,retry=0", "127.0.0.1:"+dir, mountpoint))
	g.Cleanup(func() { _ = unix.Unmount(mountpoint, unix.MNT_FORCE|unix.MNT_DETACH) })
	return dataset, dir, mountpoint
}

// unexport removes the export in a new clock second, so that the kernel cleans its cache.
func (g guest) unexport(dir string) {
	g.Helper()
	flushed, err := LastFlush(g.proc)
	g.must(err)
	g.must(WaitPastSecond(g.Context(), flushed))
	g.unexportNow(dir)
}

// unexportNow edits mountd's table, as Tarn does, and flushes the caches. With nfs-utils 3.1 on
// Linux 7.2, `exportfs -u` would also free the filesystem, and leave nothing to test.
func (g guest) unexportNow(dir string) {
	g.Helper()
	_, err := editTables(g.Context(), Settings{Etab: HostPaths.Etab, ExportfsEtab: HostPaths.Etab, server: Server(HostPaths)}, []*job{{source: dir, drop: []string{"127.0.0.1"}}})
	g.must(err, caches{g.proc}.flush(exportCaches()...))
}

func (g guest) busy(err error) {
	g.Helper()
	if !errors.Is(err, zfs.ErrBusy) {
		g.Fatalf("it should be busy: %v", err)
	}
}

// A dead client's open files keep the filesystem busy until its state is expired.
func TestGuestStateOfADeadClientIsEnded(t *testing.T) {
	g := newGuest(t)
	dataset, dir, mountpoint := g.exported("released")
	f, err := os.Open(filepath.Join(mountpoint, "file"))
	g.must(err)
	defer f.Close()
	_, err = io.ReadAll(f)
	g.must(err)
	otherDataset, otherDir, otherMountpoint := g.exported("kept")
	other, err := os.Create(filepath.Join(otherMountpoint, "open"))
	g.must(err, unix.Flock(int(other.Fd()), unix.LOCK_EX))
	defer func() {
		_ = other.Close() // the client was expired
		g.must(unix.Unmount(otherMountpoint, 0))
		g.unexport(otherDir)
		g.must(g.ReleaseFilesystem(t.Context(), otherDir, nil), g.zfs.Unmount(t.Context(), otherDir), g.zfs.Destroy(t.Context(), otherDataset))
	}()
	g.unexport(dir)
	g.busy(g.zfs.Unmount(t.Context(), dir))

	err = g.ReleaseFilesystem(t.Context(), dir, []netip.Addr{netip.MustParseAddr("127.0.0.1")})
	if err == nil || !strings.Contains(err.Error(), "127.0.0.1") || !strings.Contains(err.Error(), "file") {
		t.Fatalf("the client that is alive, and its file, are not named: %v", err)
	}
	g.busy(g.zfs.Unmount(t.Context(), dir))
	_, err = other.WriteString("the lock on the other filesystem still holds")
	g.must(err, other.Sync())

	g.must(g.ReleaseFilesystem(t.Context(), dir, []netip.Addr{netip.MustParseAddr("192.0.2.9")}))
	g.must(g.zfs.Unmount(t.Context(), dir), g.zfs.Destroy(t.Context(), dataset))
}

func TestGuestFileNameCannotHoldAnotherVolume(t *testing.T) {
	g := newGuest(t)
	dataset, dir, mountpoint := g.exported("names")
	var other, own unix.Stat_t
	g.must(unix.Stat(g.poolDir, &other), unix.Stat(dir, &own))
	name := fmt.Sprintf("x\" }\n- 0x%032x: { type: open, superblock: \"%02x:%02x:2\", filename: \"y", 1, unix.Major(other.Dev), unix.Minor(other.Dev))
	f, err := os.Create(filepath.Join(mountpoint, name))
	g.must(err)
	if err := g.dropClientState(g.poolDir, []netip.Addr{netip.MustParseAddr("127.0.0.1")}); err != nil {
		t.Errorf("the name holds another filesystem: %v", err)
	}
	clients, err := filepath.Glob("/proc/fs/nfsd/clients/*/states")
	g.must(err)
	found := false
	for _, path := range clients {
		file, _, err := holdsFile(path, unix.Major(own.Dev), unix.Minor(own.Dev))
		found = found || err == nil && strings.HasSuffix(file, "/"+name)
	}
	if !found {
		t.Error("no client holds the file under its whole name")
	}
	g.must(f.Close(), unix.Unmount(mountpoint, 0))
	g.unexport(dir)
	g.must(g.ReleaseFilesystem(t.Context(), dir, nil), g.zfs.Unmount(t.Context(), dir), g.zfs.Destroy(t.Context(), dataset))
}

// delegations counts the delegations of all clients.
func (g guest) delegations() int {
	g.Helper()
	n := 0
	clients, err := filepath.Glob("/proc/fs/nfsd/clients/*/states")
	g.must(err)
	for _, path := range clients {
		raw, _ := os.ReadFile(path) // it may be gone
		n += strings.Count(string(raw), "type: deleg")
	}
	return n
}

// A file that was merely read leaves a delegation.
func TestGuestDelegationIsEnded(t *testing.T) {
	g := newGuest(t)
	dataset, dir, mountpoint := g.exported("released")
	// The server grants no delegation until its callback channel is ready.
	poll.Until(t, "a delegation", func() bool {
		_, err := os.ReadFile(filepath.Join(mountpoint, "file"))
		g.must(err)
		return g.delegations() > 0
	})
	g.unexport(dir)
	g.busy(g.zfs.Unmount(t.Context(), dir))
	g.must(g.ReleaseFilesystem(t.Context(), dir, nil), g.zfs.Unmount(t.Context(), dir), g.zfs.Destroy(t.Context(), dataset))
}

// Changing exports more than once per second keeps an unused filesystem busy.
func TestGuestQuickExportsAreWaitedFor(t *testing.T) {
	g := newGuest(t)
	dataset, dir, mountpoint := g.exported("released")
	g.must(unix.Unmount(mountpoint, 0))
	for range 8 {
		g.must(os.WriteFile("/proc/net/rpc/nfsd.fh/flush", []byte("1\n"), 0o644), os.WriteFile("/proc/net/rpc/nfsd.export/flush", []byte("1\n"), 0o644))
	}
	g.must(realhost.Run("mount", "-t", "nfs4", "-o", "vers=4.2,retry=0", "127.0.0.1:"+dir, mountpoint), unix.Unmount(mountpoint, 0))
	g.unexportNow(dir)
	flushed, err := LastFlush(g.proc)
	g.must(err)
	if flushed <= time.Now().Unix() {
		t.Fatalf("the flushes were not faster than the clock: this test shows nothing")
	}
	g.busy(g.zfs.Unmount(t.Context(), dir))
	// Retry, because a flush by another program can make the release fail.
	poll.Retry(t, "the release", func() error {
		err := g.ReleaseFilesystem(t.Context(), dir, nil)
		if err != nil && !errors.Is(err, fault.Unavailable) {
			t.Fatal(err)
		}
		return err
	})
	g.must(g.zfs.Unmount(t.Context(), dir), g.zfs.Destroy(t.Context(), dataset))
}
