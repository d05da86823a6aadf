package pool

import (
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/op"
)

// ScheduleKey returns the lock that a pool's schedules and backups hold while they change snapshots and bookmarks.
// Rollbacks share it, because they need a volume's history to stand still.
func ScheduleKey(pool string) string { return "schedules of " + pool }

// ChangeHistory returns a Runner that waits for ScheduleKey. A job must not use it, because a rollback waits for jobs.
func (s *Set) ChangeHistory(what, pool string) op.Runner {
	return s.Operation(pool, op.Spec{What: what, Keys: []string{ScheduleKey(pool)}, Timeout: s.ListTimeout(pool), Wait: s.cfg.Operation, Background: true})
}

// PinSnapshots keeps the snapshots with the given full names from expiring, until the next call.
func (p *Pool) PinSnapshots(names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pinned = slices.Sorted(slices.Values(names))
}

// IsPinned reports whether the last call of PinSnapshots has named a snapshot.
func (p *Pool) IsPinned(name string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, found := slices.BinarySearch(p.pinned, name)
	return found
}
