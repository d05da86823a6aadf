package fakestream

import (
	"maps"
	"slices"
)

// Fault is a condition of a dataset or snapshot.
type Fault int

// The faults.
const (
	None Fault = iota
	// Busy prevents the destruction of a dataset. For a snapshot, it is a hold.
	Busy
	// Unreadable makes each stream of a snapshot fail halfway. A dataset passes it to its new snapshots.
	Unreadable
	// Mismatched makes a dataset refuse incremental streams.
	Mismatched
)

// SetFault changes a dataset or snapshot. It is not a command.
func (p *Pool) SetFault(name string, f Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.find(name).fault = f
}

// Hold adds a hold to a snapshot.
func (p *Pool) Hold(snapshot string) { p.SetFault(snapshot, Busy) }

// Checkpoint returns a function that rewinds the pool to its current state.
func (p *Pool) Checkpoint() (rewind func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	datasets, saved := slices.Clone(p.datasets), map[*node]node{}
	for _, n := range p.all() {
		state := *n
		state.properties, state.snapshots = maps.Clone(n.properties), slices.Clone(n.snapshots)
		saved[n] = state
	}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.datasets = datasets
		for n, state := range saved {
			*n = state
		}
	}
}
