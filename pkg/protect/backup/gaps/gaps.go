// Package gaps names the parts of a disk that a backup or a restore lacks, and reads a disk around its unreadable blocks.
// It does not decide whether a gap is acceptable.
package gaps

import (
	"cmp"
	"fmt"
	"slices"
)

// Gap is the part of a disk from Start up to, but without, End.
type Gap struct{ Start, End int64 }

// List holds gaps in any order. They can overlap.
type List []Gap

// Merged returns the gaps in order, with those joined that touch each other.
func (l List) Merged() (merged List) {
	for _, g := range slices.SortedFunc(slices.Values(l), func(a, b Gap) int { return cmp.Compare(a.Start, b.Start) }) {
		if last := len(merged) - 1; last >= 0 && g.Start <= merged[last].End {
			merged[last].End = max(merged[last].End, g.End)
		} else {
			merged = append(merged, g)
		}
	}
	return merged
}

// Names returns a text for each merged gap, such as "bytes 0 to 4095 (cause)".
func (l List) Names(cause string) (names []string) {
	for _, g := range l.Merged() {
		names = append(names, fmt.Sprintf("bytes %d to %d (%s)", g.Start, g.End-1, cause))
	}
	return names
}
