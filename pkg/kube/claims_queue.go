package kube

import (
	"context"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

// ClaimQueue is the ClaimTracker of a host behind a router, which reads the claims for the host. It is
// safe for concurrent use.
type ClaimQueue struct {
	mu      sync.Mutex
	tracker ClaimTracker
}

// NewClaimQueue returns a queue in which all volumes are due.
func NewClaimQueue(volumes ClaimRecords) *ClaimQueue {
	return &ClaimQueue{tracker: ClaimTracker{Volumes: volumes, checks: map[string]claimCheck{}}}
}

// Take returns at most limit volumes whose claims must be read. Without Settle, they are soon due again.
func (q *ClaimQueue) Take(now time.Time, limit int) []report.Entry {
	q.mu.Lock()
	defer q.mu.Unlock()
	due := q.tracker.dueVolumes(now)
	due = due[:min(len(due), limit)]
	for _, v := range due {
		q.tracker.checks[v.UUID] = claimCheck{now.Add(shortClaimInterval), v.PublishedTo}
	}
	return due
}

// Settle records the result of ReadBinding for a volume from Take.
func (q *ClaimQueue) Settle(ctx context.Context, now time.Time, v report.Entry, b report.Binding) error {
	interval, err := q.tracker.record(ctx, v, b)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.tracker.checks[v.UUID] = claimCheck{now.Add(interval), v.PublishedTo}
	return err
}
