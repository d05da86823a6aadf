package pool

import (
	"sync"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// modifiedIDs is the set of volumes that RPCs have changed since the current reconcile began
// to list volumes. The listed state of these volumes is out of date, so the reconcile reads
// them again.
//
// No change is missed, because RPCs and the reconcile both hold a volume's lock when they
// access its entry. Nothing is recorded between reconciles, because the set could otherwise
// grow for as long as a day.
type modifiedIDs struct {
	mu  sync.Mutex
	ids map[volume.ID]bool
}

func (t *modifiedIDs) add(id volume.ID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ids != nil {
		t.ids[id] = true
	}
}

// reset starts tracking with an empty set.
func (t *modifiedIDs) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ids = map[volume.ID]bool{}
}

// end clears the set and stops tracking.
func (t *modifiedIDs) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ids = nil
}

func (t *modifiedIDs) has(id volume.ID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.ids[id]
}

// SetAllRead records whether a reconcile could read every pool and server.
func (s *Set) SetAllRead(all bool) { s.allRead.Store(all) }

// WereAllRead returns the last argument of SetAllRead, or false before the first reconcile.
func (s *Set) WereAllRead() bool { return s.allRead.Load() }

// TrackChanges starts to record the volumes that calls change, until the caller calls stop. A
// reconcile calls it before it lists the pools.
func (s *Set) TrackChanges() (stop func()) {
	s.modified.reset()
	s.published.BeginListing()
	return func() {
		s.published.EndListing()
		s.modified.end()
	}
}

// HasChanged reports whether a call has changed a volume since TrackChanges was called.
func (s *Set) HasChanged(id volume.ID) bool { return s.modified.has(id) }

// CountChanges returns the number of calls that may have changed the pool since startup.
func (p *Pool) CountChanges() uint64 { return p.changes.Load() }
