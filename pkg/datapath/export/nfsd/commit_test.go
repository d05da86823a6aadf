package nfsd_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/test/fake/fakenfsd"
)

func fakeWorld(t *testing.T) *world {
	t.Helper()
	h, err := fakenfsd.New(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return newWorld(t, h, filepath.Join(t.TempDir(), "a b"))
}

func numbered(i int, readOnly bool) export.Volume {
	return export.Volume{
		ID: fmt.Sprint("pool/", i), UUID: fmt.Sprintf("%032x", i), Source: fmt.Sprintf("/tank/csi/%d", i),
		Grants: []export.Grant{{Node: "n", ReadOnly: readOnly, Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}}},
	}
}

// lockAsExportfs takes the lock that a running exportfs holds.
func (w *world) lockAsExportfs() (unlock func()) {
	w.Helper()
	f, err := os.OpenFile(filepath.Join(filepath.Dir(w.host.Paths().Etab), "export-lock"), os.O_RDWR|os.O_CREATE, 0o666)
	w.must(err, unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}))
	return func() { w.must(f.Close()) }
}

// watchRewrites returns a function that counts how often mountd's table was replaced.
func (w *world) watchRewrites() (count func() int) {
	w.Helper()
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	w.must(err)
	w.Cleanup(func() { _ = unix.Close(fd) })
	_, err = unix.InotifyAddWatch(fd, filepath.Dir(w.host.Paths().Etab), unix.IN_MOVE)
	w.must(err)
	return func() int {
		n, err := unix.Read(fd, make([]byte, 1<<20))
		w.must(err)
		// A rename is two events, and the kernel pads each short name to the size of the header.
		return n / (4 * unix.SizeofInotifyEvent)
	}
}

// Calls wait while exportfs runs, keep its changes, and then share a rewrite of the table.
func TestConcurrentCallsShareARewrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const volumes = 200
		w := fakeWorld(t)
		unlock := w.lockAsExportfs()
		var wg sync.WaitGroup
		for i := range volumes {
			wg.Go(func() {
				if err := w.Ensure(t.Context(), numbered(i, i%2 == 0)); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		w.granted(numbered(0, false).Source)
		w.must(w.host.ByHand("-o", "rw", "*:/srv"))
		rewrites := w.watchRewrites()
		unlock()
		wg.Wait()
		if n := rewrites(); n < 1 || n > 2 {
			t.Errorf("the table was rewritten %d times", n)
		}
		w.granted("/srv", "*")
		list, err := w.List(t.Context())
		w.works(err)
		equal(w, "exports", len(list), volumes)
		for _, st := range list {
			equal(w, "complete", st.Complete && len(st.Clients) == 1, true)
		}
	})
}

func TestHangingExportfsEndsInAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := fakeWorld(t)
		defer w.lockAsExportfs()()
		w.fails(w.Ensure(t.Context(), numbered(0, false)), fault.Unavailable)
	})
}

// A cancelled call removes its job from the queue, or waits if the job has started.
func TestCancelledCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := fakeWorld(t)
		unlock := w.lockAsExportfs()
		ctx, cancel := context.WithCancel(t.Context())
		var ended atomic.Bool
		var wg sync.WaitGroup
		wg.Go(func() {
			_ = w.Ensure(ctx, numbered(0, false))
			ended.Store(true)
		})
		synctest.Wait() // The first job waits for the lock.
		cancel()

		ctx, cancel = context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		if err := w.Ensure(ctx, numbered(1, false)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a caller whose time was up got %v", err)
		}
		if ended.Load() {
			t.Error("a caller left while its job ran")
		}
		unlock()
		wg.Wait()
		synctest.Wait()
		w.granted("/tank/csi/0", "192.0.2.1")
		w.granted("/tank/csi/1")
	})
}
