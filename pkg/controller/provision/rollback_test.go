package provision_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// eachFailure runs call once per ZFS call that it makes, failing that one without
// effect, and once more, failing it after it took effect.
func eachFailure(e *rig.Env, call func() error, check func(error)) {
	e.T.Helper()
	for _, fail := range []func(int, error){e.Pool.FailNth, e.Pool.FailAfterNth} {
		for k, done := 1, false; !done; k++ {
			before := e.Pool.Calls()
			fail(k, rig.ErrKilled)
			err := call()
			done = e.Pool.Calls()-before < k
			e.Pool.Heal()
			check(err)
			if e.T.Failed() {
				e.T.Fatalf("ZFS call %d failed: %v", k, err)
			}
		}
	}
}

func TestRollbackRemovesOnlyNewVolumes(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		e.MustCreate(rig.Request("v", protocol))
		e.MustSnapshot("s", "tank/v")
		c, s, v := rig.Request("c", protocol), rig.OfSnapshot("tank/v@s"), rig.OfVolume("tank/v")
		for _, r := range []provision.CreateRequest{c, rig.From(c, s), rig.From(c, v), rig.FullCopy(c, s), rig.FullCopy(c, v)} {
			create := func() error {
				_, err := e.Create(t.Context(), r)
				return err
			}
			eachFailure(e, create, func(err error) {
				if err == nil {
					rig.Must(t, e.Delete(t.Context(), "tank/c"))
				}
				rig.Must(t, e.Reconcile(t.Context())) // removes temporary snapshots
				e.WantDatasets("v", "v@s")
			})
			e.MustCreate(r)
			e.WriteData("c", protocol, "kept")
			eachFailure(e, create, func(error) { e.WantData("c", protocol, "kept") })
			rig.Must(t, e.Delete(t.Context(), "tank/c"))
		}
	})
}

func TestRollbackFailureIsNotFinal(t *testing.T) {
	e := rig.New(t)
	e.Pool.CutAfter(2, rig.ErrKilled) // after zfs create
	_, err := e.Create(t.Context(), rig.Request("v", "nfs"))
	rig.WantKind(t, err, fault.Unavailable, "killed", "cannot remove")
	e.Pool.Heal()
	e.Pool.FailNth(5, rig.ErrKilled) // the mount of the existing dataset
	_, err = e.Create(t.Context(), rig.Request("v", "nfs"))
	rig.WantKind(t, err, fault.Unavailable, "mount")
	e.WantDatasets("v")
}

// brokenCopy leaves a partial copy and returns the result of fail.
type brokenCopy struct {
	pool.ZFS
	e    *rig.Env
	fail func() error
}

func (z brokenCopy) Copy(_ context.Context, snapshot string, s zfs.Spec) error {
	return errors.Join(z.e.Pool.MakePartial(snapshot, s), z.fail())
}

func TestRollbackOfAPartialCopy(t *testing.T) {
	for cause, kind := range map[error]error{zfs.ErrNoSpace: fault.Exhausted, zfs.ErrSuspended: fault.Unavailable} {
		rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
			e.MustCreate(rig.Request("v", protocol))
			e.Config.ZFS = brokenCopy{e.Config.ZFS, e, func() error { return cause }}
			e.Start()
			_, err := e.Create(t.Context(), rig.FullCopy(rig.Request("c", protocol), rig.OfVolume("tank/v")))
			rig.WantKind(t, err, kind)
			if kind == fault.Exhausted {
				e.WantDatasets("v")
			} else if !slices.Contains(e.Datasets(), ".incoming/.copy.c") {
				t.Errorf("the copy cannot resume: %q", e.Datasets())
			}
		})
	}
}

// A long copy outlives every caller, so a later call must deliver its error.
func TestRollbackIsReportedToTheNextCall(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("v", "nfs"))
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	copies, left := 0, make(chan struct{})
	e.Config.ZFS = brokenCopy{e.Config.ZFS, e, func() error {
		leave()
		<-left
		copies++
		return fmt.Errorf("copy %d: %w", copies, zfs.ErrNoSpace)
	}}
	e.Start()
	r := rig.FullCopy(rig.Request("c", "nfs"), rig.OfVolume("tank/v"))
	_, err := e.Create(ctx, r)
	rig.WantKind(t, err, context.Canceled)
	close(left)
	rig.Must(t, e.Pools().Wait(t.Context()))
	for _, want := range []string{"copy 1", "copy 2", "copy 3"} {
		_, err = e.Create(t.Context(), r)
		rig.WantKind(t, err, fault.Exhausted, want)
		e.WantDatasets("v")
	}
}

func TestFailedSnapshotCallLeavesNoSnapshot(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("v", "nfs"))
	e.MustCreate(rig.Request("w", "iscsi"))
	eachFailure(e, func() error {
		_, err := e.CreateSnapshot(t.Context(), "s", "tank/v", nil)
		return err
	}, func(err error) {
		if err == nil {
			rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/v@s"))
		}
		e.WantDatasets("v", "w")
	})
	eachFailure(e, func() error {
		_, err := e.CreateGroup(t.Context(), "g", []string{"tank/v", "tank/w"}, nil)
		return err
	}, func(err error) {
		if err == nil {
			rig.Must(t, e.DeleteGroup(t.Context(), "tank/group/g", nil))
		}
		e.WantDatasets("v", "w")
	})
}
