package rig

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/controller"
)

// ErrKilled is the error of an interrupted ZFS command.
var ErrKilled = errors.New("killed")

// maxSteps exceeds the number of ZFS commands of any call.
const maxSteps = 200

// Step is one call in the life of volumes and snapshots.
type Step struct {
	Name string
	Call func(e *Env, protocol string) (any, error)
}

// InterruptAtEachStep runs a sequence of calls repeatedly. It first kills the daemon after each
// ZFS command in turn, and then lets each command fail after taking effect. The retry must
// return the normal result, and the sequence must leave nothing behind.
//
// The tour in test/faults/steps interrupts every RPC at every side effect. This function covers what
// the tour omits: deeper trees of snapshots and clones, and commands that fail after taking effect.
func InterruptAtEachStep(t *testing.T, life []Step, change ...func(*controller.Config)) {
	t.Helper()
	for n, at := range life {
		t.Run(at.Name, func(t *testing.T) {
			EachProtocol(t, func(t *testing.T, e *Env, protocol string) {
				lateAtEachStep(t, e, protocol, life, n)
				k := 0
				for whole := false; !whole; k++ {
					if k == maxSteps {
						t.Fatalf("it takes more than %d calls of zfs", maxSteps)
					}
					for _, before := range life[:n] {
						_, err := before.Call(e, protocol)
						Must(t, err)
					}
					e.Pool.CutAfter(k, ErrKilled)
					_, err := at.Call(e, protocol)
					whole = err == nil
					e.Pool.Heal()
					e.Start()
					got, err := at.Call(e, protocol)
					if err != nil {
						t.Fatalf("again, interrupted after %d calls of zfs: %v", k, err)
					}
					again, err := at.Call(e, protocol)
					Must(t, err)
					if diff := cmp.Diff(got, again); diff != "" {
						t.Errorf("interrupted after %d calls of zfs: answers differ\n%s", k, diff)
					}
					for _, after := range life[n+1:] {
						if _, err := after.Call(e, protocol); err != nil {
							t.Fatalf("%s after a cut after %d calls of zfs: %v", after.Name, k, err)
						}
					}
					Must(t, e.Reconcile(t.Context()))
					e.WantEmpty()
				}
				t.Logf("over %s: %d calls of zfs", protocol, k-1)
			}, change...)
		})
	}
}

// lateAtEachStep lets each ZFS command of one call fail after taking effect.
func lateAtEachStep(t *testing.T, e *Env, protocol string, life []Step, n int) {
	t.Helper()
	for k, whole := 1, false; !whole; k++ {
		for _, before := range life[:n] {
			_, err := before.Call(e, protocol)
			Must(t, err)
		}
		calls := e.Pool.Calls()
		e.Pool.FailAfterNth(k, ErrKilled)
		_, _ = life[n].Call(e, protocol) // the call may leave a failed step to the next reconcile
		whole = e.Pool.Calls()-calls < k
		e.Pool.Heal()
		for _, after := range life[n:] {
			if _, err := after.Call(e, protocol); err != nil {
				t.Fatalf("%s after call %d of zfs was late: %v", after.Name, k, err)
			}
		}
		Must(t, e.Reconcile(t.Context()))
		e.WantEmpty()
		if t.Failed() {
			t.Fatalf("after call %d of zfs was late", k)
		}
	}
}
