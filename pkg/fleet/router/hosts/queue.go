package hosts

import (
	"context"
	"slices"
	"sync"
)

// maxOvertakes is how many calls other hosts may answer while the host of a waiting call answers no call.
const maxOvertakes = 2 * maxCalls

// queue holds the calls that wait at the limiters of all hosts. Each occupies a worker of a sidecar, so it
// must give way if its host is silent while other hosts have work. The zero value is ready for concurrent use.
type queue struct {
	mu      sync.Mutex
	waiting []*waiter
}

type waiter struct {
	at        *limiter
	overtakes int
	giveWay   context.CancelFunc
}

// join returns a context that ends when the call must give way, and a function that removes the call.
func (q *queue) join(ctx context.Context, at *limiter) (_ context.Context, remove func()) {
	ctx, cancel := context.WithCancel(ctx)
	w := &waiter{at: at, giveWay: cancel}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(q.waiting, w)
	return ctx, func() {
		cancel()
		q.mu.Lock()
		defer q.mu.Unlock()
		q.waiting = slices.DeleteFunc(q.waiting, func(other *waiter) bool { return other == w })
	}
}

// countAnswer records that the host behind a limiter has answered a call.
func (q *queue) countAnswer(at *limiter) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, w := range q.waiting {
		if w.at == at {
			w.overtakes = 0
		} else if w.at.method == at.method {
			w.overtakes++
		}
		if w.overtakes > maxOvertakes {
			w.giveWay()
		}
	}
}
