package backup

import (
	"context"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/reclaim"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestBackupsFollowAClaimThatHasMoved(t *testing.T) {
	h := newHost(t)
	v := h.create("a", nfs, "backups", "yearly=1,last=5")
	h.step(time.Minute)
	rig.Must(t, h.Provisioner().RecordClaim(t.Context(), report.Binding{VolumeID: v.ID, UUID: h.volume("a").UUID, Namespace: "store", Claim: "a", PersistentVolume: "a"}))
	for range 2 { // the second step has nothing to do
		h.step(firstPause)
		wantEqual(t, "the backups of the new name", h.saved("store/a"), "a1 a1")
		wantEqual(t, "the backups of the old name", h.saved("shop/a"), "")
	}
}

func TestAMovedClaimWithAnUnreadableFileKeepsToItsSchedule(t *testing.T) {
	h := newHost(t)
	v := h.create("a", nfs, "backups", "daily=1")
	h.step(0)
	h.repo.Unreadable = lacking("/deep")
	h.write("a", "a2")
	rig.Must(t, h.Provisioner().RecordClaim(t.Context(), report.Binding{VolumeID: v.ID, UUID: h.volume("a").UUID, Namespace: "store", Claim: "a", PersistentVolume: "a"}))
	for range 4 {
		h.step(time.Hour)
	}
	h.wantCalls("read", 2)
}

// The daemon can stop between the copy's move to the trash and the record in the repository.
func TestTheScheduleRecordsADiscardFromTheTrash(t *testing.T) {
	h := newHost(t)
	v := h.create("a", nfs)
	h.step(time.Minute)
	rig.Must(t, h.Reclaimer().Remove(t.Context(), v.ID, reclaim.Removal{IsKept: true, Check: func(context.Context, *record.Volume) error { return nil }}))
	h.restart()
	h.step(time.Minute)
	wantEqual(t, "the discard", h.list().ok().Backups[0].Discarded, true)
}
