//go:build guest

package nfsd_test

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

func (w *world) lastFlush() int64 {
	w.Helper()
	second, err := nfsd.LastFlush("/proc")
	w.must(err)
	return second
}

// canWrite reports whether the server accepts a write to an open file.
func (w *world) canWrite(f *os.File) bool {
	w.Helper()
	_, err := f.WriteAt([]byte("x"), 0)
	if err != nil && !errors.Is(err, syscall.ESTALE) && !errors.Is(err, syscall.EACCES) {
		w.Fatal(err)
	}
	return err == nil
}

// openOverNFS3 mounts the volume and opens a file whose writes go to the server at once.
// NFS 3 keeps the clients of the two address families apart.
func (w *world) openOverNFS3(server, proto string, v export.Volume) *os.File {
	w.Helper()
	dir := w.TempDir()
	realhost.Sh(w, "mount", "-t", "nfs", "-o", "vers=3,nolock,retry=0,proto="+proto, server+":"+v.Source, dir)
	w.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_FORCE|unix.MNT_DETACH) })
	f, err := os.OpenFile(filepath.Join(dir, proto), os.O_RDWR|os.O_CREATE|unix.O_DIRECT, 0o644)
	w.must(err)
	w.Cleanup(func() { _ = f.Close() })
	return f
}

func grantTo(v export.Volume, addresses ...string) export.Volume {
	v.Grants = nil
	for _, a := range addresses {
		v.Grants = append(v.Grants, export.Grant{Node: a, Addresses: []netip.Addr{netip.MustParseAddr(a)}})
	}
	return v
}

// A mounted client loses and regains access at once, while another client keeps writing. The
// kernel's caches are not flushed.
func TestGuestAccessChangesWithoutAFlush(t *testing.T) {
	w := guestWorld(t)
	_, v := w.dataset("with blank")
	w.works(w.Ensure(t.Context(), v))
	four, six := w.openOverNFS3("127.0.0.1", "tcp", v), w.openOverNFS3("[::1]", "tcp6", v)
	before := w.lastFlush()
	for range 5 {
		for _, c := range []struct {
			stays       string
			keeps, lost *os.File
		}{{"::1", six, four}, {"127.0.0.1", four, six}} {
			w.works(w.Ensure(t.Context(), grantTo(v, c.stays)))
			equal(w, "the removed client writes", w.canWrite(c.lost), false)
			equal(w, "the other client writes", w.canWrite(c.keeps), true)
			w.works(w.Ensure(t.Context(), v))
			equal(w, "the client writes again", w.canWrite(c.lost), true)
		}
	}
	equal(w, "time of the last flush", w.lastFlush(), before)
}

// In a container, the volume's path leads to another mount than the one that mountd sees.
func TestGuestAccessEndsFromAnotherMountNamespace(t *testing.T) {
	w := guestWorld(t)
	_, v := w.dataset("v")
	w.works(w.Ensure(t.Context(), v))
	f := w.openOverNFS3("127.0.0.1", "tcp", v)
	equal(w, "the client writes", w.canWrite(f), true)
	w.works(w.inContainer(func() error { return w.ExpireHere(t.Context(), v.Source) }))
}

// inContainer calls a function in a new mount namespace.
func (w *world) inContainer(call func() error) error {
	original, err := os.Open("/proc/self/ns/mnt")
	w.must(err)
	defer original.Close()
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so that Go does not reuse the thread
		err := unix.Unshare(unix.CLONE_NEWNS)
		if err == nil {
			// Leave the namespace again, because its copy of the mount would keep the dataset busy.
			err = errors.Join(call(), unix.Setns(int(original.Fd()), unix.CLONE_NEWNS))
		}
		done <- err
	}()
	return <-done
}

// Parallel callers neither flush the caches nor disturb a client of another volume.
func TestGuestParallelChangesDisturbNoClient(t *testing.T) {
	w := guestWorld(t)
	_, v := w.dataset("v")
	w.works(w.Ensure(t.Context(), v))
	dir, err := w.nfsMount("127.0.0.1", v)
	w.works(err)
	w.must(os.WriteFile(filepath.Join(dir, "a"), nil, 0o644))
	before := w.lastFlush()
	var wg sync.WaitGroup
	for i := range 16 {
		other := w.volume(fmt.Sprintf("%04d%s", i, uuidB[4:]), fmt.Sprintf("192.0.2.%d", i+1))
		wg.Go(func() {
			for range 3 {
				err := errors.Join(w.Ensure(t.Context(), other), os.WriteFile(filepath.Join(dir, other.UUID), []byte("x"), 0o644), w.Remove(t.Context(), other.UUID))
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	equal(w, "time of the last flush", w.lastFlush(), before)
}

// exportfs lists a volume under a host name that another export uses for the same address.
func TestGuestAnotherExportNamesTheClient(t *testing.T) {
	w := guestWorld(t)
	_, v := w.dataset("v")
	v = grantTo(v, "127.0.0.1")
	w.must(os.WriteFile(w.host.Exports(), []byte("/tmp localhost(ro,no_subtree_check,fsid=7)\n"), 0o644))
	t.Cleanup(func() { _ = os.WriteFile(w.host.Exports(), nil, 0o644) })
	w.exportAll()
	w.works(w.Ensure(t.Context(), v))
	f := w.openOverNFS3("127.0.0.1", "tcp", v)
	w.exportAll()
	w.granted(v.Source, "localhost")
	w.works(w.Ensure(t.Context(), v))
	equal(w, "the client writes", w.canWrite(f), true)
	w.works(w.Remove(t.Context(), v.UUID))
	equal(w, "the client writes", w.canWrite(f), false)
	w.granted("/tmp", "localhost")
	equal(w, "children", strings.Join(w.runner.lines, "; "), "")
}

// An administrator can unmount an unpublished volume without a flush of their own.
func TestGuestUnpublishedVolumeIsNotBusy(t *testing.T) {
	w := guestWorld(t)
	dataset, v := w.dataset("v")
	w.works(w.Ensure(t.Context(), v))
	w.mountable("127.0.0.1", v)
	realhost.FlushExports(t)
	w.mountable("127.0.0.1", v)
	w.works(w.Remove(t.Context(), v.UUID))
	poll.Retry(t, "the unmount", func() error { return unix.Unmount(v.Source, 0) })
	w.must(unix.Mount(dataset, v.Source, "zfs", 0, "zfsutil"))
}
