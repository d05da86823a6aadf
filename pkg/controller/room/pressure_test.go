package room_test

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestPressureComesBeforeTheEvictionOfAVolumeWithRebind(t *testing.T) {
	for _, c := range []struct {
		hasRebind    bool
		free, wanted int64
	}{{false, 15 * mib, 0}, {false, 5 * mib, 15 * mib}, {true, 25 * mib, 0}, {true, 15 * mib, 15 * mib}} {
		h := newHost(t, 500*mib)
		var kept []string
		if c.hasRebind {
			h.Fill(rig.With(rig.KeptFor7d(rig.OwnedBy("data", "shop", "pvc-1")), "rebind", "true"), 300*mib)
			h.DeleteAll("v")
			kept = []string{"v"}
		}
		h.leaveFree(c.free)
		pressure, err := h.Room().Pressure(t.Context(), h.tank())
		if rig.Must(t, err); !pressure.IsLow || (pressure.WantedBytes+mib/2)/mib != c.wanted/mib {
			t.Errorf("%+v: got %+v", c, pressure)
		}
		h.WantTrash(kept...)
	}
}

func TestEarlyPressureBeginsAtHalfOfTheHeadroom(t *testing.T) {
	for free, early := range map[int64]int64{55 * mib: 0, 45 * mib: 55 * mib} {
		h := newHost(t, free)
		pressure, err := h.Room().Pressure(t.Context(), h.tank())
		if rig.Must(t, err); pressure.IsCritical() || (pressure.EarlyBytes+mib/2)/mib != early/mib {
			t.Errorf("with %d MiB free: got %+v", free/mib, pressure)
		}
	}
}

func TestSnapshotsLeaveTheFloorToAVolumeWithRebind(t *testing.T) {
	h := newHost(t, 500*mib)
	h.Fill(rig.With(rig.KeptFor7d(rig.OwnedBy("data", "shop", "pvc-1")), "rebind", "true"), 300*mib)
	h.DeleteAll("v")
	thick := h.thick("thick", 3*mib).Dataset
	h.leaveFree(12 * mib)
	for _, why := range []room.Purpose{room.ForBackup, room.ForStandby} {
		if h.admit(why, thick).Shortage(thick.Name) == nil {
			t.Errorf("the snapshot for the purpose %d was admitted", why)
		}
	}
}
