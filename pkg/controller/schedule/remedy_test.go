package schedule_test

import (
	"testing"

	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestProblemNamesTheSnapshotsThatHoldTheSpace(t *testing.T) {
	h := newHost(t, request("v", "hourly=2"))
	h.Fill(rig.Sized(request("large", "daily=2"), 100<<20, 0), 90<<20)
	h.create()
	h.work(0)
	h.Pool.Resize(95 << 20)
	h.work(1)
	h.wantFailure("the snapshots of " + rig.Parent + "/large hold 90")
	h.wantFailure("`zfs destroy -d '" + rig.Parent + "/large@" + nameAt(0) + "'`")
	h.wantHours(0, 0)
}
