package controller_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// eachFailure runs call once per ZFS call that it makes, failing that one without
// effect, and once more, failing it after it took effect.
func (e *env) eachFailure(call func() error, check func(error)) {
	e.t.Helper()
	for _, fail := range []func(int, error){e.Pool.FailNth, e.Pool.FailAfterNth} {
		for k, done := 1, false; !done; k++ {
			before := e.Pool.Calls()
			fail(k, errKilled)
			err := call()
			done = e.Pool.Calls()-before < k
			e.Pool.Heal()
			check(err)
			if e.t.Failed() {
				e.t.Fatalf("ZFS call %d failed: %v", k, err)
			}
		}
	}
}

func TestRollbackRemovesOnlyNewVolumes(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		e.create(request("v", protocol))
		e.snapshot("s", "tank/v")
		c, s, v := request("c", protocol), ofSnapshot("tank/v@s"), ofVolume("tank/v")
		for _, r := range []provision.CreateRequest{c, from(c, s), from(c, v), full(c, s), full(c, v)} {
			create := func() error {
				_, err := e.Create(t.Context(), r)
				return err
			}
			e.eachFailure(create, func(err error) {
				if err == nil {
					must(t, e.Delete(t.Context(), "tank/c"))
				}
				must(t, e.Reconcile(t.Context())) // removes temporary snapshots
				e.wantDatasets("v", "v@s")
			})
			e.create(r)
			e.write("c", protocol, "kept")
			e.eachFailure(create, func(error) { e.wantData("c", protocol, "kept") })
			must(t, e.Delete(t.Context(), "tank/c"))
		}
	})
}

func TestRollbackFailureIsNotFinal(t *testing.T) {
	e := newEnv(t)
	e.Pool.CutAfter(2, errKilled) // after zfs create
	_, err := e.Create(t.Context(), request("v", "nfs"))
	wantKind(t, err, fault.Unavailable, "killed", "cannot remove")
	e.Pool.Heal()
	e.Pool.FailNth(5, errKilled) // the mount of the existing dataset
	_, err = e.Create(t.Context(), request("v", "nfs"))
	wantKind(t, err, fault.Unavailable, "mount")
	e.wantDatasets("v")
}

// brokenCopy leaves a partial copy and returns the result of fail.
type brokenCopy struct {
	pool.ZFS
	e    *env
	fail func() error
}

func (z brokenCopy) Copy(_ context.Context, snapshot string, s zfs.Spec) error {
	return errors.Join(z.e.Pool.MakePartial(snapshot, s), z.fail())
}

func TestRollbackOfAPartialCopy(t *testing.T) {
	for cause, kind := range map[error]error{zfs.ErrNoSpace: fault.Exhausted, zfs.ErrSuspended: fault.Unavailable} {
		eachProtocol(t, func(t *testing.T, e *env, protocol string) {
			e.create(request("v", protocol))
			e.cfg.ZFS = brokenCopy{e.cfg.ZFS, e, func() error { return cause }}
			e.start()
			_, err := e.Create(t.Context(), full(request("c", protocol), ofVolume("tank/v")))
			wantKind(t, err, kind)
			if kind == fault.Exhausted {
				e.wantDatasets("v")
			} else if !slices.Contains(e.datasets(), ".incoming/.copy.c") {
				t.Errorf("the copy cannot resume: %q", e.datasets())
			}
		})
	}
}

// A long copy outlives every caller, so a later call must deliver its error.
func TestRollbackIsReportedToTheNextCall(t *testing.T) {
	e := newEnv(t)
	e.create(request("v", "nfs"))
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	copies, left := 0, make(chan struct{})
	e.cfg.ZFS = brokenCopy{e.cfg.ZFS, e, func() error {
		leave()
		<-left
		copies++
		return fmt.Errorf("copy %d: %w", copies, zfs.ErrNoSpace)
	}}
	e.start()
	r := full(request("c", "nfs"), ofVolume("tank/v"))
	_, err := e.Create(ctx, r)
	wantKind(t, err, context.Canceled)
	close(left)
	must(t, e.WaitIdle(t.Context()))
	for _, want := range []string{"copy 1", "copy 2", "copy 3"} {
		_, err = e.Create(t.Context(), r)
		wantKind(t, err, fault.Exhausted, want)
		e.wantDatasets("v")
	}
}

func TestFailedSnapshotCallLeavesNoSnapshot(t *testing.T) {
	e := newEnv(t)
	e.create(request("v", "nfs"))
	e.create(request("w", "iscsi"))
	e.eachFailure(func() error {
		_, err := e.CreateSnapshot(t.Context(), "s", "tank/v", nil)
		return err
	}, func(err error) {
		if err == nil {
			must(t, e.DeleteSnapshot(t.Context(), "tank/v@s"))
		}
		e.wantDatasets("v", "w")
	})
	e.eachFailure(func() error {
		_, err := e.CreateGroup(t.Context(), "g", []string{"tank/v", "tank/w"}, nil)
		return err
	}, func(err error) {
		if err == nil {
			must(t, e.DeleteGroup(t.Context(), "tank/group/g", nil))
		}
		e.wantDatasets("v", "w")
	})
}
