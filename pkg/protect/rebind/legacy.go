package rebind

import (
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// This file computes the fields of an order by which version 0.5.0 ranks a claim's volumes. Its hosts need them, and so
// does a downgrade. catalog/legacy.go has the fields of an answer.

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

// nextTurn exceeds the turns of the claim's volumes. This version only reads whether a turn is set, which shows a search.
func (s *search) nextTurn() int {
	last := 0
	for _, c := range s.local {
		last = max(last, c.Assignment.Turn)
	}
	return last + 1
}
