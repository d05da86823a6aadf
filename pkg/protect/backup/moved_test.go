package backup

import (
	"testing"
	"time"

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
