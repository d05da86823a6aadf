package provision_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/snapshot"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// wantClaimable checks that r can restore and clone tank/v with the size claim,
// and that no such volume is smaller than its source.
func wantClaimable(e *rig.Env, r provision.CreateRequest, claim int64) {
	e.T.Helper()
	ctx := e.T.Context()
	source, err := e.Get(ctx, "tank/v")
	rig.Must(e.T, err)
	single, err := e.CreateSnapshot(ctx, "s", source.ID, nil)
	rig.Must(e.T, err)
	group, err := e.CreateGroup(ctx, "g", []string{source.ID}, nil)
	rig.Must(e.T, err)
	e.Start()
	reread, err := e.GetGroup(ctx, group.ID, nil)
	rig.Must(e.T, err)
	listed, _, err := e.ListSnapshots(ctx, snapshot.Filter{}, 0, "")
	rig.Must(e.T, err)
	for _, n := range append(listed, single, group.Snapshots[0], reread.Snapshots[0]) {
		if n.SizeBytes != claim {
			e.T.Errorf("%s reports %d bytes, want %d", n.ID, n.SizeBytes, claim)
		}
	}
	r.Name = "c"
	for _, s := range []volume.Source{rig.OfSnapshot(single.ID), rig.OfSnapshot(group.Snapshots[0].ID), rig.OfVolume(source.ID)} {
		for _, clone := range []provision.CreateRequest{rig.From(r, s), rig.FullCopy(r, s)} {
			c := e.MustCreate(rig.Sized(clone, claim, 0))
			if got := max(number(e, "c", "volsize"), number(e, "c", "refquota")); got != source.CapacityBytes {
				e.T.Errorf("the clone of %s has %d bytes, want %d", s, got, source.CapacityBytes)
			}
			next, err := e.CreateSnapshot(ctx, "next", c.ID, nil)
			if err != nil || next.SizeBytes != claim {
				e.T.Errorf("a snapshot of the clone reports %d bytes, want %d: %v", next.SizeBytes, claim, err)
			}
			rig.Must(e.T, e.DeleteSnapshot(ctx, next.ID))
			rig.Must(e.T, e.Delete(ctx, c.ID))
		}
	}
	rig.Must(e.T, e.DeleteSnapshot(ctx, single.ID))
	rig.Must(e.T, e.DeleteGroup(ctx, group.ID, nil))
}

func TestClaimedSizeCanBeClaimedAgain(t *testing.T) {
	for _, r := range []provision.CreateRequest{rig.Request("v", "nfs"), rig.Request("v", "iscsi"), rig.With(rig.Request("v", "iscsi"), "fsType", "xfs")} {
		for _, claim := range []int64{1, 10 << 20, 1e9, 1_000_013_824, rig.GiB - 1, rig.GiB} {
			t.Run(fmt.Sprint(r.Parameters, claim), func(t *testing.T) {
				e := rig.New(t)
				v := e.MustCreate(rig.Sized(r, claim, 0))
				wantClaimable(e, r, claim)
				_, _, err := e.Expand(t.Context(), rig.Larger(v.ID, claim+1e9, 0))
				rig.Must(t, err)
				wantClaimable(e, r, claim+1e9)
				_, err = e.Create(t.Context(), rig.Sized(rig.From(rig.Request("small", r.Parameters["protocol"]), rig.OfVolume(v.ID)), claim, 0))
				rig.WantKind(t, err, fault.Range, "too small")
			})
		}
	}
}

// Older versions did not store tarn:claimed.
func TestClaimWithoutARecord(t *testing.T) {
	for _, claim := range []int64{1e9, 500e6, 100 << 20} {
		e := rig.New(t)
		r := rig.Sized(rig.Request("v", "iscsi"), claim, 0)
		v := e.MustCreate(r)
		e.MustSnapshot("old", v.ID)
		rig.Must(t, e.Pool.Inherit(t.Context(), rig.Parent+"/v", "tarn:claimed"))
		rig.Must(t, e.Pool.Inherit(t.Context(), rig.Parent+"/v@old", "tarn:claimed"))
		if c := e.MustCreate(rig.Sized(rig.From(rig.Request("restored", "iscsi"), rig.OfSnapshot("tank/v@old")), claim, 0)); c.CapacityBytes != v.CapacityBytes {
			t.Errorf("restored %d of %d bytes", c.CapacityBytes, v.CapacityBytes)
		}
		rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/v@old"))
		wantClaimable(e, r, claim)
		rig.Must(t, e.Pool.Put(rig.Parent+"/v", "tarn:claimed", "{"))
		wantClaimable(e, r, claim)
	}
}

func TestClaimAfterAnUnfinishedExpansion(t *testing.T) {
	e := rig.New(t)
	r := rig.Sized(rig.With(rig.Request("v", "iscsi"), "thin", "false"), rig.GiB-1, 0)
	v := e.MustCreate(r)
	rig.Must(t, e.Pool.Put(rig.Parent, "refquota", fmt.Sprint(rig.GiB))) // leaves the refusal to ZFS
	_, _, err := e.Expand(t.Context(), rig.Larger(v.ID, 64*rig.GiB-1, 0))
	rig.WantKind(t, err, fault.Range)
	wantClaimable(e, r, rig.GiB-1)

	halfExpand(e, volume.ISCSI, 2*rig.GiB)
	wantClaimable(e, r, 2*rig.GiB)
	_, _, err = e.Expand(t.Context(), rig.Larger(v.ID, 2*rig.GiB-1, 0))
	rig.Must(t, err)
	wantClaimable(e, r, 2*rig.GiB-1)
}

// busyZvol refuses the first changes of properties.
type busyZvol struct {
	pool.ZFS
	refusals int
}

func (z *busyZvol) SetAll(ctx context.Context, name string, list []zfs.Setting) error {
	if z.refusals--; z.refusals >= 0 {
		return zfs.ErrBusy
	}
	return z.ZFS.SetAll(ctx, name, list)
}

func TestExpandWaitsForABusyZvol(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := rig.New(t)
		v := e.MustCreate(rig.Request("v", "iscsi"))
		z := &busyZvol{ZFS: e.Config.ZFS, refusals: 2}
		e.Config.ZFS, e.Config.Operation = z, time.Second
		e.Start()
		_, _, err := e.Expand(t.Context(), rig.Larger(v.ID, 2*rig.GiB, 0))
		rig.Must(t, err)
		z.refusals = 1000
		_, _, err = e.Expand(t.Context(), rig.Larger(v.ID, 3*rig.GiB, 0))
		rig.WantKind(t, err, fault.Busy, "tank/v")
		wantSize(e, volume.ISCSI, 2*rig.GiB)
	})
}
