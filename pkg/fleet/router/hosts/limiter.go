package hosts

import (
	"context"
	"sync"
	"time"
)

const (
	// maxCalls limits the running calls of one method on one host.
	maxCalls = 8
	// patience is how long after a host's last answer further calls still wait for a free slot.
	patience = 5 * time.Second
)

// limiter keeps a hung host from occupying all workers of a sidecar. Calls beyond maxCalls wait while the
// host makes progress, and are refused at once when it does not.
type limiter struct {
	method  string
	queue   *queue
	running chan struct{}

	mu sync.Mutex
	// silentSince is when the wait for the next answer began. It is zero if the last call was answered.
	silentSince time.Time
}

func newLimiter(method string, q *queue) *limiter {
	return &limiter{method: method, queue: q, running: make(chan struct{}, maxCalls)}
}

// enter reports whether a call may run. If so, the caller must call leave.
func (l *limiter) enter(ctx context.Context) bool {
	defer l.expectAnswer()
	select {
	case l.running <- struct{}{}:
		return true
	default:
	}
	ctx, remove := l.queue.join(ctx, l)
	defer remove()
	for left := l.patienceLeft(); left > 0 && ctx.Err() == nil; left = l.patienceLeft() {
		select {
		case l.running <- struct{}{}:
			return true
		case <-time.After(left):
		case <-ctx.Done():
		}
	}
	return false
}

func (l *limiter) leave(isAnswered bool) {
	<-l.running
	if isAnswered {
		l.mu.Lock()
		l.silentSince = time.Time{}
		l.mu.Unlock()
		l.expectAnswer()
		l.queue.countAnswer(l)
	}
}

func (l *limiter) expectAnswer() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.silentSince.IsZero() && len(l.running) > 0 {
		l.silentSince = time.Now()
	}
}

func (l *limiter) patienceLeft() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.silentSince.IsZero() {
		return patience
	}
	return patience - time.Since(l.silentSince)
}

func (l *limiter) isStalled() bool { return len(l.running) == maxCalls && l.patienceLeft() <= 0 }
