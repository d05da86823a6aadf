package pool

import "slices"

// ScheduleKey returns the lock that a pool's schedules hold while they take and expire snapshots.
func ScheduleKey(pool string) string { return "schedules of " + pool }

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
