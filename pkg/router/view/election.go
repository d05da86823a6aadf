package view

import (
	"fmt"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

// term is how long a router remains elected after its last poll.
const term = 3 * pollInterval

// Election chooses the router that reports for a host, so that events and alerts are not doubled. The lowest
// name wins, so all hosts choose the same router if it reaches them. The zero value is ready for concurrent use.
type Election struct {
	mu      sync.Mutex
	elected string
	ends    time.Time
}

// candidateName returns the start time, so that a new router does not displace a running one.
func candidateName(now time.Time) string { return fmt.Sprintf("%020d", now.UnixNano()) }

// wins records a poll, and reports whether its router is elected.
func (e *Election) wins(candidate string, now time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if candidate == "" || candidate > e.elected && now.Before(e.ends) {
		return false
	}
	e.elected, e.ends = candidate, now.Add(term)
	return true
}

// Unreported wraps the source of a host's own events. The result has no pools while a router is elected.
func (e *Election) Unreported(last func() report.Reconcile) func() report.Reconcile {
	return func() report.Reconcile {
		r := last()
		e.mu.Lock()
		defer e.mu.Unlock()
		if time.Now().Before(e.ends) {
			r.Pools, r.Lost = nil, nil
		}
		return r
	}
}
