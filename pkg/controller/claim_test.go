package controller_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/snapshot"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// wantClaimable checks that r can restore and clone tank/v with the size claim,
// and that no such volume is smaller than its source.
func (e *env) wantClaimable(r provision.CreateRequest, claim int64) {
	e.t.Helper()
	ctx := e.t.Context()
	source, err := e.Get(ctx, "tank/v")
	must(e.t, err)
	single, err := e.CreateSnapshot(ctx, "s", source.ID, nil)
	must(e.t, err)
	group, err := e.CreateGroup(ctx, "g", []string{source.ID}, nil)
	must(e.t, err)
	e.start()
	reread, err := e.GetGroup(ctx, group.ID, nil)
	must(e.t, err)
	listed, _, err := e.ListSnapshots(ctx, snapshot.Filter{}, 0, "")
	must(e.t, err)
	for _, n := range append(listed, single, group.Snapshots[0], reread.Snapshots[0]) {
		if n.SizeBytes != claim {
			e.t.Errorf("%s reports %d bytes, want %d", n.ID, n.SizeBytes, claim)
		}
	}
	r.Name = "c"
	for _, s := range []volume.Source{ofSnapshot(single.ID), ofSnapshot(group.Snapshots[0].ID), ofVolume(source.ID)} {
		for _, clone := range []provision.CreateRequest{from(r, s), full(r, s)} {
			c := e.create(sized(clone, claim, 0))
			if got := max(e.number("c", "volsize"), e.number("c", "refquota")); got != source.CapacityBytes {
				e.t.Errorf("the clone of %s has %d bytes, want %d", s, got, source.CapacityBytes)
			}
			next, err := e.CreateSnapshot(ctx, "next", c.ID, nil)
			if err != nil || next.SizeBytes != claim {
				e.t.Errorf("a snapshot of the clone reports %d bytes, want %d: %v", next.SizeBytes, claim, err)
			}
			must(e.t, e.DeleteSnapshot(ctx, next.ID))
			must(e.t, e.Delete(ctx, c.ID))
		}
	}
	must(e.t, e.DeleteSnapshot(ctx, single.ID))
	must(e.t, e.DeleteGroup(ctx, group.ID, nil))
}

func TestClaimedSizeCanBeClaimedAgain(t *testing.T) {
	for _, r := range []provision.CreateRequest{request("v", "nfs"), request("v", "iscsi"), with(request("v", "iscsi"), "fsType", "xfs")} {
		for _, claim := range []int64{1, 10 << 20, 1e9, 1_000_013_824, gib - 1, gib} {
			t.Run(fmt.Sprint(r.Parameters, claim), func(t *testing.T) {
				e := newEnv(t)
				v := e.create(sized(r, claim, 0))
				e.wantClaimable(r, claim)
				_, _, err := e.Expand(t.Context(), larger(v.ID, claim+1e9, 0))
				must(t, err)
				e.wantClaimable(r, claim+1e9)
				_, err = e.Create(t.Context(), sized(from(request("small", r.Parameters["protocol"]), ofVolume(v.ID)), claim, 0))
				wantKind(t, err, fault.Range, "too small")
			})
		}
	}
}

// Older versions did not store tarn:claimed.
func TestClaimWithoutARecord(t *testing.T) {
	for _, claim := range []int64{1e9, 500e6, 100 << 20} {
		e := newEnv(t)
		r := sized(request("v", "iscsi"), claim, 0)
		v := e.create(r)
		e.snapshot("old", v.ID)
		must(t, e.Pool.Inherit(t.Context(), parent+"/v", "tarn:claimed"))
		must(t, e.Pool.Inherit(t.Context(), parent+"/v@old", "tarn:claimed"))
		if c := e.create(sized(from(request("restored", "iscsi"), ofSnapshot("tank/v@old")), claim, 0)); c.CapacityBytes != v.CapacityBytes {
			t.Errorf("restored %d of %d bytes", c.CapacityBytes, v.CapacityBytes)
		}
		must(t, e.DeleteSnapshot(t.Context(), "tank/v@old"))
		e.wantClaimable(r, claim)
		must(t, e.Pool.Put(parent+"/v", "tarn:claimed", "{"))
		e.wantClaimable(r, claim)
	}
}

func TestClaimAfterAnUnfinishedExpansion(t *testing.T) {
	e := newEnv(t)
	r := sized(with(request("v", "iscsi"), "thin", "false"), gib-1, 0)
	v := e.create(r)
	must(t, e.Pool.Put(parent, "refquota", fmt.Sprint(gib))) // leaves the refusal to ZFS
	_, _, err := e.Expand(t.Context(), larger(v.ID, 64*gib-1, 0))
	wantKind(t, err, fault.Range)
	e.wantClaimable(r, gib-1)

	e.halfExpand(volume.ISCSI, 2*gib)
	e.wantClaimable(r, 2*gib)
	_, _, err = e.Expand(t.Context(), larger(v.ID, 2*gib-1, 0))
	must(t, err)
	e.wantClaimable(r, 2*gib-1)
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
	e := newEnv(t)
	v := e.create(request("v", "iscsi"))
	z := &busyZvol{ZFS: e.cfg.ZFS, refusals: 2}
	e.cfg.ZFS, e.cfg.Operation = z, time.Second
	e.start()
	_, _, err := e.Expand(t.Context(), larger(v.ID, 2*gib, 0))
	must(t, err)
	z.refusals = 1000
	_, _, err = e.Expand(t.Context(), larger(v.ID, 3*gib, 0))
	wantKind(t, err, fault.Busy, "tank/v")
	e.wantSize(volume.ISCSI, 2*gib)
}
