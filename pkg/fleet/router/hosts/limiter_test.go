package hosts

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestABurstWaitsForAHostThatMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const batches, callTime = 5, patience - time.Second
		l, began := newLimiter("create", &queue{}), time.Now()
		var calls sync.WaitGroup
		for range batches * maxCalls {
			calls.Go(func() {
				if !l.enter(t.Context()) {
					t.Error("a call was refused")
					return
				}
				time.Sleep(callTime)
				l.leave(true)
			})
		}
		if calls.Wait(); time.Since(began) != batches*callTime {
			t.Errorf("the calls took %s, want %d batches", time.Since(began), batches)
		}
	})
}

func TestAHungHostHoldsOnlyItsRunningCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimiter("create", &queue{})
		refusesAfter := func(want time.Duration) {
			t.Helper()
			began := time.Now()
			if l.enter(t.Context()) || time.Since(began) != want || !l.isStalled() {
				t.Errorf("the call has waited %s, want a refusal after %s", time.Since(began), want)
			}
		}
		for range maxCalls {
			l.enter(t.Context())
		}
		refusesAfter(patience)
		refusesAfter(0)
		l.leave(false) // a timeout is not progress
		l.enter(t.Context())
		refusesAfter(0)
		l.leave(true)
		l.enter(t.Context())
		refusesAfter(patience)
	})
}

func TestWaitingCallsGiveWayToHostsThatAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q queue
		slow, other := newLimiter("create", &q), newLimiter("create", &q)
		answers := func(l *limiter, calls, wantWaiting int) {
			t.Helper()
			synctest.Wait()
			for range calls {
				l.enter(t.Context())
				l.leave(true)
			}
			if synctest.Wait(); len(q.waiting) != wantWaiting {
				t.Errorf("%d calls wait, want %d", len(q.waiting), wantWaiting)
			}
		}
		for range maxCalls + 3 {
			go slow.enter(t.Context())
		}
		answers(newLimiter("publish", &q), 100, 3)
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
		if isShared := a.limiterOf(method).queue == b.limiterOf(method).queue; isShared != want {
			t.Errorf("the hosts share the queue of %s: %t", method, isShared)
		}
	}
}
