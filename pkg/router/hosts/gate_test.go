package hosts

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestABurstWaitsForAHostThatMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rounds, callTime = 5, patience - time.Second
		g, began := newGate("create", &queue{}), time.Now()
		var calls sync.WaitGroup
		for range rounds * maxCalls {
			calls.Go(func() {
				if !g.enter(t.Context()) {
					t.Error("a call was refused")
					return
				}
				time.Sleep(callTime)
				g.leave(true)
			})
		}
		if calls.Wait(); time.Since(began) != rounds*callTime {
			t.Errorf("the calls took %s, want %d rounds", time.Since(began), rounds)
		}
	})
}

func TestAHungHostHoldsOnlyItsRunningCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate("create", &queue{})
		refusesAfter := func(want time.Duration) {
			t.Helper()
			began := time.Now()
			if g.enter(t.Context()) || time.Since(began) != want || !g.isStalled() {
				t.Errorf("the call has waited %s, want a refusal after %s", time.Since(began), want)
			}
		}
		for range maxCalls {
			g.enter(t.Context())
		}
		refusesAfter(patience)
		refusesAfter(0)
		g.leave(false) // a timeout is not progress
		g.enter(t.Context())
		refusesAfter(0)
		g.leave(true)
		g.enter(t.Context())
		refusesAfter(patience)
	})
}

func TestWaitingCallsGiveWayToHostsThatAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q queue
		slow, other := newGate("create", &q), newGate("create", &q)
		answers := func(g *gate, calls, wantWaiting int) {
			t.Helper()
			synctest.Wait()
			for range calls {
				g.enter(t.Context())
				g.leave(true)
			}
			if synctest.Wait(); len(q.waiting) != wantWaiting {
				t.Errorf("%d calls wait, want %d", len(q.waiting), wantWaiting)
			}
		}
		for range maxCalls + 3 {
			go slow.enter(t.Context())
		}
		answers(newGate("publish", &q), 100, 3)
		answers(other, maxOvertakes, 3)
		slow.leave(true)
		answers(other, maxOvertakes, 2)
		answers(other, 1, 0)
	})
}

func TestACallForAllHostsGivesWayToNone(t *testing.T) {
	var q queue
	a, b := channel{queue: &q}, channel{queue: &q}
	for method, want := range map[string]bool{"/csi.v1.Controller/CreateVolume": true, "/tarn.router.v1.Host/FindEarlierVolumes": false} {
		if isShared := a.gateOf(method).queue == b.gateOf(method).queue; isShared != want {
			t.Errorf("the hosts share the queue of %s: %t", method, isShared)
		}
	}
}
