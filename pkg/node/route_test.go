package node

import (
	"context"
	"net/netip"
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/node/sweep"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// movedPool is a Directory whose pools have left the address of the publish context.
type movedPool struct{ err error }

func (m movedPool) Locate(context.Context, string, string, []netip.AddrPort) ([]netip.AddrPort, error) {
	return []netip.AddrPort{netip.MustParseAddrPort("192.0.2.11:3261")}, m.err
}

func (movedPool) Follows(string) bool { return true }

func (movedPool) Release(string) {}

func (m movedPool) Condition(string, string) (volume.Condition, bool) {
	return volume.Condition{Severity: volume.Inaccessible, Reason: "PoolNotServed"}, m.err != nil
}

var unserved = movedPool{fault.New(fault.Unavailable, "no host serves the pool")}

func TestOlderStagesStayDirect(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		must(t, e.stage(v.stageRequest()))
		e.start()
		e.s.directory = movedPool{}
		must(t, e.stage(v.stageRequest()))
		wantKind(t, e.s.CheckMovable(t.Context(), "tank"), fault.Precondition, v.id)
		must(t, e.s.CheckMovable(t.Context(), "other"))
		e.s.sweeper = sweep.New(e.s.sweepConfig(0))
		if stats := e.sweepAndCount(); stats.Direct["tank"] != 1 {
			t.Errorf("the statistics are %+v", stats)
		}
		must(t, e.unstage(v, v.staging))
		must(t, e.s.CheckMovable(t.Context(), "tank"))
	})
}

func TestDisksUseTheCurrentHost(t *testing.T) {
	for _, c := range []volume.Capability{ext4(), block()} {
		e := newEnv(t)
		v := e.disk("pvc-1", c)
		e.s.directory = unserved
		wantKind(t, e.stage(v.stageRequest()), fault.Unavailable, "no host serves")

		e.s.directory = movedPool{}
		must(t, e.stage(v.stageRequest()))
		r, err := e.s.records.ReadStage(v.id, v.staging)
		if err != nil || r.Target.Pool != "tank" || !slices.Equal(r.Target.Portals, []string{"192.0.2.11:3261"}) {
			t.Fatalf("the record is %+v, %v", r, err)
		}
		must(t, e.stage(v.stageRequest()))
		must(t, e.s.CheckMovable(t.Context(), "tank"))

		e.s.directory = unserved
		if list, err := e.s.StorageHealth(t.Context()); err != nil || len(list) != 1 || list[0].Reason != "PoolNotServed" {
			t.Errorf("the conditions are %+v, %v", list, err)
		}
		must(t, e.unstage(v, v.staging))
	}
}

func TestLostDirectSessionStaysDirect(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", block())
	must(t, e.stage(v.stageRequest()))
	e.s.directory = movedPool{}
	v.lun.ReadError, v.lun.Refuse = true, fault.New(fault.Unavailable, "cannot replace the lost session")
	wantKind(t, e.stage(v.stageRequest()), fault.Unavailable)
	wantKind(t, e.s.CheckMovable(t.Context(), "tank"), fault.Precondition, v.id)
}

func TestIsStagedFollowsTheKernel(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		want := func(when, pool string, want bool) {
			t.Helper()
			if got, err := e.s.IsStaged(t.Context(), pool); got != want || err != nil {
				t.Errorf("%s: IsStaged(%s) = %v, %v", when, pool, got, err)
			}
		}
		must(t, e.stage(v.stageRequest()))
		e.start()
		want("after a restart", "tank", true)
		want("after a restart", "other", false)
		if v.lun != nil {
			v.lun.ReadError = true
			want("with a lost session", "tank", true)
			v.lun.ReadError = false
		}
		e.Reboot()
		e.start()
		want("after a reboot", "tank", false)
		must(t, e.stage(v.stageRequest()))
		must(t, e.unstage(v, v.staging))
		want("after Unstage", "tank", false)
	})
}

// watchedPool is a Directory that calls a function for each Release.
type watchedPool struct {
	Directory
	release func(pool string)
}

func (w watchedPool) Release(pool string) { w.release(pool) }

func TestPoolIsReleasedOnceTheVolumeCountsAsStaged(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		var staged []bool
		release := func(pool string) {
			is, err := e.s.IsStaged(t.Context(), pool)
			staged = append(staged, is && err == nil)
		}
		e.s.directory = watchedPool{unserved, release}
		wantKind(t, e.stage(v.stageRequest()), fault.Unavailable)
		e.s.directory = watchedPool{oneAddress{}, release}
		must(t, e.stage(v.stageRequest()))
		if !slices.Equal(staged, []bool{true}) {
			t.Errorf("at each Release, the volume was staged: %v", staged)
		}
	})
}

func TestRecordFromBeforeARebootBlocksNoDrain(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		must(t, e.stage(v.stageRequest()))
		e.Reboot()
		e.start()
		must(t, e.s.CheckMovable(t.Context(), "tank"))
	})
}

func TestDirectNFSMountUsesTheCurrentHost(t *testing.T) {
	e := newEnv(t)
	v := e.nfs("a")
	e.Exports["192.0.2.11:/tank/csi/a"] = v.export
	e.s.directory = movedPool{}
	must(t, e.stage(v.stageRequest()))
	if top, _ := e.Top(v.staging); top.Source != "192.0.2.11:/tank/csi/a" {
		t.Errorf("mounted %s", top.Source)
	}
}

// unlistedPool is a Directory for other pools.
type unlistedPool struct{ movedPool }

func (unlistedPool) Follows(string) bool { return false }

func TestVolumesOfAnUnlistedPoolAreDirectAndHealthy(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		e.s.directory = unlistedPool{unserved}
		must(t, e.stage(v.stageRequest()))
		staged, err := e.s.Staged().Stages()
		must(t, err)
		var list conditions
		e.s.locationHealth(&list, staged)
		if stats := e.sweepAndCount(); len(stats.Direct) > 0 || len(list) > 0 {
			t.Errorf("got the statistics %+v and the conditions %v", stats, list)
		}
	})
}
