package trash_test

import (
	"syscall"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// overQuota returns a pool of 1000Mi whose volume v has rebind. prepare runs before another volume exceeds the quota.
func overQuota(t *testing.T, prepare func(*rig.Env)) *rig.Env {
	e := rig.New(t)
	limitParent(e, 1000*rig.MiB)
	e.Fill(rig.With(rig.Request("v", volume.NFS), "rebind", "true"), 100*rig.MiB)
	e.MustCreate(rig.Sized(rig.Request("live", volume.NFS), 2*rig.GiB, 0))
	prepare(e)
	rig.WantKind(t, e.Pool.Write(rig.Parent+"/live", rig.GiB), syscall.ENOSPC)
	return e
}

func TestFullPoolRefusesToDeleteAVolumeWithRebind(t *testing.T) {
	e := overQuota(t, func(e *rig.Env) { e.PutInTrash("small", 5*rig.MiB) })
	wantRefusal := func() {
		t.Helper()
		rig.WantKind(t, e.Delete(t.Context(), "tank/v"), fault.Exhausted, "raise its quota", "`tarn protect tank/v --rebind=false`")
		e.WantTrash("small")
	}
	wantRefusal()
	limitParent(e, 1001*rig.MiB) // ZFS would rename the volume, but the pool would evict it
	e.Start()
	wantRefusal()
	limitParent(e, 1020*rig.MiB)
	e.DeleteAll("v")
	e.WantTrash("small", "v")
}

func TestFullPoolMakesRoomForAVolumeWithRebind(t *testing.T) {
	for _, hasGuarded := range []bool{false, true} {
		want := []string{"c", "v"}
		e := overQuota(t, func(e *rig.Env) {
			if hasGuarded {
				e.Fill(rig.With(rig.Request("guarded", volume.NFS), "rebind", "true"), 50*rig.MiB)
				e.DeleteAll("guarded")
				want = []string{"guarded", "c", "v"}
			}
			for _, name := range []string{"a", "b", "c"} {
				e.PutInTrash(name, 6*rig.MiB)
			}
		})
		e.DeleteAll("v")
		if n := e.Trash().State(e.Pools().Find("tank")).Evicted; n != 2 {
			t.Errorf("the deletion has evicted %d volumes, want the 2 that restore the floor", n)
		}
		e.WantTrash(want...)
	}
}

func TestFullPoolDeletesAVolumeThatWasGivenUp(t *testing.T) {
	e := overQuota(t, func(*rig.Env) {})
	rig.WantKind(t, e.Delete(t.Context(), "tank/v"), zfs.ErrNoSpace)
	req := provision.ProtectRequest{Volumes: []string{"tank/v"}, Parameters: map[string]string{"rebind": "false"}}
	rig.Must(t, e.Provisioner().Protect(t.Context(), req, func(report.Protection) {}))
	e.DeleteAll("v")
	e.WantDatasets("live")
}

// belowFloor returns a pool of 1000Mi with 5Mi free, in which ZFS still renames volumes. Its volume v has rebind and
// 100Mi of data. It is thick if thickBytes is not zero.
func belowFloor(t *testing.T, thickBytes int64) *rig.Env {
	e := rig.New(t)
	limitParent(e, 1000*rig.MiB)
	req := rig.With(rig.Request("v", volume.NFS), "rebind", "true")
	if thickBytes > 0 {
		req = rig.Sized(rig.With(req, "thin", "false"), thickBytes, 0)
	}
	e.Fill(req, 100*rig.MiB)
	e.MustCreate(rig.Sized(rig.Request("live", volume.NFS), 2*rig.GiB, 0))
	parent, err := e.Pool.Get(t.Context(), rig.Parent)
	rig.Must(t, err)
	rig.Must(t, e.Pool.Write(rig.Parent+"/live", parent.Bytes("available")-5*rig.MiB))
	return e
}

func TestNearlyFullPoolRefusesToDeleteAVolumeThatItWouldEvict(t *testing.T) {
	for _, thickBytes := range []int64{0, 102 * rig.MiB} {
		e := belowFloor(t, thickBytes)
		rig.WantKind(t, e.Delete(t.Context(), "tank/v"), fault.Exhausted, "--rebind=false")
		e.WantTrash()
		d, err := e.Pool.Get(t.Context(), rig.Parent+"/v")
		rig.Must(t, err)
		if _, isMarked := d.Own(volume.PropDeleted); isMarked || d.Bytes("refreservation") != thickBytes {
			t.Errorf("the refusal has marked the volume, or changed its reservation to %d", d.Bytes("refreservation"))
		}
	}
}

func TestReleasedReservationMakesRoomForItsVolume(t *testing.T) {
	e := belowFloor(t, 120*rig.MiB)
	e.DeleteAll("v")
	e.WantTrash("v")
}

func TestEvictionAtDeletionReportsTheSize(t *testing.T) {
	e := overQuota(t, func(e *rig.Env) { e.Fill(rig.KeptFor7d(rig.Request("plain", volume.NFS)), 50*rig.MiB) })
	e.DeleteAll("plain")
	recent := e.Trash().State(e.Pools().Find("tank")).Recent
	if len(recent) != 1 || recent[0].UsedBytes/rig.MiB != 50 {
		t.Errorf("got the evictions %+v, want one of 50Mi", recent)
	}
}
