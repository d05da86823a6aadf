package controller_test

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/snapshot"
)

// The tour in test/faults/steps interrupts every RPC at every side effect. The
// helpers here cover what it leaves out: deeper trees of snapshots and clones, and
// ZFS commands that report a failure after they took effect.

var errKilled = errors.New("killed")

// maxSteps exceeds the number of ZFS commands of any call.
const maxSteps = 200

// step is one call in the life of volumes and snapshots.
type step struct {
	name string
	call func(e *env, protocol string) (any, error)
}

// interruptAtEachStep runs a sequence of calls repeatedly. It first kills the daemon after each
// ZFS command in turn, and then lets each command fail after taking effect. The retry must
// return the normal result, and the sequence must leave nothing behind.
func interruptAtEachStep(t *testing.T, life []step, change ...func(*controller.Config)) {
	t.Helper()
	for n, at := range life {
		t.Run(at.name, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, e *env, protocol string) {
				lateAtEachStep(t, e, protocol, life, n)
				k := 0
				for whole := false; !whole; k++ {
					if k == maxSteps {
						t.Fatalf("it takes more than %d calls of zfs", maxSteps)
					}
					for _, before := range life[:n] {
						_, err := before.call(e, protocol)
						must(t, err)
					}
					e.Pool.CutAfter(k, errKilled)
					_, err := at.call(e, protocol)
					whole = err == nil
					e.Pool.Heal()
					e.start()
					got, err := at.call(e, protocol)
					if err != nil {
						t.Fatalf("again, interrupted after %d calls of zfs: %v", k, err)
					}
					again, err := at.call(e, protocol)
					must(t, err)
					if diff := cmp.Diff(got, again); diff != "" {
						t.Errorf("interrupted after %d calls of zfs: answers differ\n%s", k, diff)
					}
					for _, after := range life[n+1:] {
						if _, err := after.call(e, protocol); err != nil {
							t.Fatalf("%s after a cut after %d calls of zfs: %v", after.name, k, err)
						}
					}
					must(t, e.Reconcile(t.Context()))
					e.wantEmpty()
				}
				t.Logf("over %s: %d calls of zfs", protocol, k-1)
			}, change...)
		})
	}
}

// lateAtEachStep lets each ZFS command of one call fail after taking effect.
func lateAtEachStep(t *testing.T, e *env, protocol string, life []step, n int) {
	t.Helper()
	for k, whole := 1, false; !whole; k++ {
		for _, before := range life[:n] {
			_, err := before.call(e, protocol)
			must(t, err)
		}
		calls := e.Pool.Calls()
		e.Pool.FailAfterNth(k, errKilled)
		_, _ = life[n].call(e, protocol) // the call may leave a failed step to the next reconcile
		whole = e.Pool.Calls()-calls < k
		e.Pool.Heal()
		for _, after := range life[n:] {
			if _, err := after.call(e, protocol); err != nil {
				t.Fatalf("%s after call %d of zfs was late: %v", after.name, k, err)
			}
		}
		must(t, e.Reconcile(t.Context()))
		e.wantEmpty()
		if t.Failed() {
			t.Fatalf("after call %d of zfs was late", k)
		}
	}
}

// wantEmpty checks that only the driver's container datasets remain.
func (e *env) wantEmpty() {
	e.t.Helper()
	for _, name := range e.datasets() {
		if name != ".incoming" {
			e.t.Errorf("%s is left", name)
		}
	}
	e.wantOpened()
	e.wantSnapshots()
}

func TestSnapshotsInterruptedAtEachStep(t *testing.T) {
	del := func(id string) func(*env, string) (any, error) {
		return func(e *env, _ string) (any, error) { return nil, e.DeleteSnapshot(e.t.Context(), id) }
	}
	interruptAtEachStep(t, []step{
		{"create volume", func(e *env, protocol string) (any, error) { return e.Create(e.t.Context(), request("v", protocol)) }},
		{"create snapshot", func(e *env, _ string) (any, error) { return e.CreateSnapshot(e.t.Context(), "s", "tank/v", nil) }},
		{"create another", func(e *env, _ string) (any, error) { return e.CreateSnapshot(e.t.Context(), "t", "tank/v", nil) }},
		{"delete a snapshot", del("tank/v@t")},
		{"delete the volume", func(e *env, _ string) (any, error) { return nil, e.Delete(e.t.Context(), "tank/v") }},
		{"list", func(e *env, _ string) (any, error) {
			list, _, err := e.ListSnapshots(e.t.Context(), snapshot.Filter{}, 0, "")
			return list, err
		}},
		{"delete the last snapshot", del("tank/v@s")},
	})
}
