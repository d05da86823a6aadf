package hosts

import (
	"context"
	"sync"
	"time"
)

const (
	// maxCalls limits the running calls of one method on one host.
	maxCalls = 8
	// patience is how long after a host's last answer further calls still wait for their turn.
	patience = 5 * time.Second
)

// gate keeps a hung host from occupying all workers of a sidecar. Calls beyond maxCalls wait while the
// host makes progress, and are refused at once when it does not.
type gate struct {
	method  string
	queue   *queue
	running chan struct{}

	mu sync.Mutex
	// silentSince is when the wait for the next answer began. It is zero if the last call was answered.
	silentSince time.Time
}

func newGate(method string, q *queue) *gate {
	return &gate{method: method, queue: q, running: make(chan struct{}, maxCalls)}
}

// enter reports whether a call may run. If so, the caller must call leave.
func (g *gate) enter(ctx context.Context) bool {
	defer g.expectAnswer()
	select {
	case g.running <- struct{}{}:
		return true
	default:
	}
	ctx, remove := g.queue.join(ctx, g)
	defer remove()
	for left := g.patienceLeft(); left > 0 && ctx.Err() == nil; left = g.patienceLeft() {
		select {
		case g.running <- struct{}{}:
			return true
		case <-time.After(left):
		case <-ctx.Done():
		}
	}
	return false
}

func (g *gate) leave(isAnswered bool) {
	<-g.running
	if isAnswered {
		g.mu.Lock()
		g.silentSince = time.Time{}
		g.mu.Unlock()
		g.expectAnswer()
		g.queue.countAnswer(g)
	}
}

func (g *gate) expectAnswer() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.silentSince.IsZero() && len(g.running) > 0 {
		g.silentSince = time.Now()
	}
}

func (g *gate) patienceLeft() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.silentSince.IsZero() {
		return patience
	}
	return patience - time.Since(g.silentSince)
}

func (g *gate) isStalled() bool { return len(g.running) == maxCalls && g.patienceLeft() <= 0 }
