package room_test

import (
	"errors"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func (h host) admit(why room.Purpose, datasets ...zfs.Dataset) room.Permit {
	req := room.SnapshotRequest{Purpose: why, Pool: h.tank(), Datasets: datasets}
	if why == room.ForSchedule {
		timeline, err := h.Pool.Timeline(h.T.Context(), rig.Parent)
		rig.Must(h.T, err)
		req.Timeline = timeline
	}
	permit, err := h.Room().AdmitSnapshots(h.T.Context(), req)
	rig.Must(h.T, err)
	return permit
}

func TestSnapshotsShareTheSpareSpace(t *testing.T) {
	h := newHost(t, 420*mib)
	h.Fill(rig.Request("thin", volume.NFS), mib)
	a, b, thin := h.thick("a", 100*mib).Dataset, h.thick("b", 100*mib).Dataset, zfs.Dataset{Name: rig.Parent + "/thin"}
	names := []string{a.Name + "@s", b.Name + "@s", thin.Name + "@s"}
	failures, err := h.admit(room.ForBackup, a, b, thin).TakeEach(t.Context(), h.Pool, names)
	if len(failures) != 1 || !errors.Is(failures[names[1]], zfs.ErrNoSpace) || err != nil {
		t.Errorf("got the failures %v: %v", failures, err)
	}
	for _, name := range names {
		if exists := h.Pool.GUID(name) != 0; exists != (failures[name] == nil) {
			t.Errorf("%s exists: %v", name, exists)
		}
	}
}

func TestPermitCoversOnlyItsDatasets(t *testing.T) {
	h := newHost(t, 900*mib)
	a, b := h.thick("a", 10*mib).Dataset, h.thick("b", 10*mib).Dataset
	if err := h.admit(room.ForRescue, a).Take(t.Context(), h.Pool, b.Name+"@s"); err == nil || h.Pool.GUID(b.Name+"@s") != 0 {
		t.Errorf("the snapshot was taken: %v", err)
	}
}

// The pool has a headroom of 100Mi, and the snapshot of the thick volume takes 40Mi.
func TestEachPurposeLeavesItsLevel(t *testing.T) {
	for _, c := range []struct {
		why room.Purpose
		// thick and thin are the least free space for a snapshot.
		thick, thin int64
	}{
		{room.ForSchedule, 140 * mib, 100 * mib},
		{room.ForSavepoint, 140 * mib, 10 * mib},
		{room.ForImport, 140 * mib, 0},
		{room.ForBackup, 90 * mib, 0},
		{room.ForStandby, 60 * mib, 0},
		{room.ForRescue, 0, 0},
	} {
		for _, isThick := range []bool{true, false} {
			h := newHost(t, 900*mib)
			d, least := zfs.Dataset{Name: rig.Parent + "/thin"}, c.thin
			if isThick {
				d, least = h.thick("thick", 40*mib).Dataset, c.thick
			}
			for _, free := range []int64{least + 2*mib, max(0, least-2*mib)} {
				h.leaveFree(free)
				if s := h.admit(c.why, d).Shortage(d.Name); (s == nil) != (free >= least) {
					t.Errorf("purpose %d for %s with %d MiB free: %v", c.why, d.Name, free/mib, s)
				}
			}
		}
	}
}
