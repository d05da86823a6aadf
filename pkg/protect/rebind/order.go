package rebind

import (
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// This file computes the fields of an order that show what the search has found. With them, a host refuses the order if
// the claim has got a further volume since then.

// seenUUIDs lists the volumes that the claim's volume replaces, and then those that they have replaced.
func (s *search) seenUUIDs() []string {
	var seen record.Restored
	all := s.all()
	for _, c := range all {
		if !slices.Contains(seen.Predecessors, c.UUID) {
			seen.Predecessors = append(seen.Predecessors, c.UUID)
		}
	}
	for _, c := range all {
		seen = seen.Replacing(c.Restored.Predecessors...)
	}
	return seen.Predecessors
}

// nextTurn exceeds the turns of the claim's volumes. A stored turn shows that a search has chosen the volume.
func (s *search) nextTurn() int {
	last := 0
	for _, c := range s.local {
		last = max(last, c.Assignment.Turn)
	}
	return last + 1
}
