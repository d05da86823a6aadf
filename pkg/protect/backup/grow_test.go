package backup

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restore"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// withRestoredDisk returns a new host that has restored the disk a.
func withRestoredDisk(t *testing.T) (*host, volume.Volume) {
	h := newHost(t)
	v := h.create("a", volume.ISCSI)
	h.run().ok()
	h = h.replacement()
	h.restore(RestoreRequest{Scope: named("a")}).ok()
	return h, v
}

func (h *host) mustDouble(v volume.Volume) restore.Grown {
	h.T.Helper()
	grown, err := h.backups.Grow(h.T.Context(), restore.GrowRequest{Volume: v.ID, SizeBytes: 2 * v.CapacityBytes})
	rig.Must(h.T, err)
	wantEqual(h.T, "the size", grown.SizeBytes, 2*v.CapacityBytes)
	return grown
}

func TestARepeatedRestoreRecognizesAGrownDiskUntilItsFirstUse(t *testing.T) {
	h, v := withRestoredDisk(t)
	h.mustDouble(v)
	rig.Must(t, h.zfs.DestroyBookmark(t.Context(), dataset("a"), record.RestoredBookmark))
	h.restore(RestoreRequest{Scope: named("a")}).ok().warns("already exists")
	h.MustPublish(rig.To(v, rig.NodeA))
	h.restore(RestoreRequest{Scope: named("a")}).fails("never overwrites")
}

func TestGrowingHidesNoWrite(t *testing.T) {
	h, v := withRestoredDisk(t)
	h.write("a", "work")
	h.mustDouble(v)
	if bytes, _, err := h.backups.WrittenBytes(t.Context(), h.volume("a")); bytes == 0 {
		t.Errorf("the disk counts as unwritten: %v", err)
	}
}

func TestGrowingAPublishedDiskNeedsARestart(t *testing.T) {
	h, v := withRestoredDisk(t)
	h.MustPublish(rig.To(v, rig.NodeA))
	wantEqual(t, "NeedsRestart", h.mustDouble(v).NeedsRestart, true)
}
