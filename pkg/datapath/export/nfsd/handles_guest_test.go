//go:build guest

package nfsd_test

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// The second client keeps the volume exported, so no flush hides an answer that the kernel has cached.
func TestGuestHandlesOfAnEarlierPublicationStayStale(t *testing.T) {
	w := guestWorld(t)
	_, v := w.dataset("shared")
	v = grantTo(v, "127.0.0.1", "::1")
	for i := range v.Grants {
		v.Grants[i].FilesystemID = volume.NewUUID()
	}
	w.works(w.Ensure(t.Context(), v))
	leaver, stayer := w.openOverNFS3("127.0.0.1", "tcp", v), w.openOverNFS3("[::1]", "tcp6", v)
	equal(w, "both clients write", w.canWrite(leaver) && w.canWrite(stayer), true)

	without := v
	without.Grants = v.Grants[1:]
	w.works(w.Ensure(t.Context(), without))
	v.Grants[0].FilesystemID = volume.NewUUID()
	w.works(w.Ensure(t.Context(), v))

	equal(w, "the earlier handle writes", w.canWrite(leaver), false)
	equal(w, "the other client writes", w.canWrite(stayer), true)
}

// The node keeps its client and its lease, so the lock of its earlier mount would never expire.
func TestGuestLockOfAnEndedPublicationIsReleased(t *testing.T) {
	w := guestWorld(t)
	_, v := w.dataset("locked")
	v = grantTo(v, "127.0.0.1")
	lock := func() (*os.File, error) {
		dir, err := w.nfsMount("127.0.0.1", v)
		w.works(err)
		f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_RDWR|os.O_CREATE, 0o644)
		w.must(err)
		w.Cleanup(func() { _ = f.Close() })
		return f, unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	}
	v.Grants[0].FilesystemID = volume.NewUUID()
	w.works(w.Ensure(t.Context(), v))
	old, err := lock()
	w.must(err)

	w.works(w.Ensure(t.Context(), grantTo(v)))
	node := volume.NodeID{Name: "here", Addresses: v.Grants[0].Addresses}
	w.works(w.ReleaseEnded(t.Context(), grantTo(v), export.Client{Node: node}))
	v.Grants[0].FilesystemID = volume.NewUUID()
	w.works(w.Ensure(t.Context(), v))
	_ = old.Close() // its handle is stale

	if _, err := lock(); err != nil {
		t.Errorf("the new mount cannot take the lock: %v", err)
	}
}
