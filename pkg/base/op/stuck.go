package op

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// An operation is stuck, or overdue, if it is still running after its context has ended. Each can occupy a thread and an
// unkillable process, so their number is limited.
const (
	// maxStuck limits the stuck operations on one subject, and those on a pool or server as a whole.
	maxStuck = 8
	// maxStuckInGroup limits all stuck operations of a pool or server. It only protects the daemon, and is far above
	// the share of one volume.
	maxStuckInGroup = 256
)

// subject returns the part of its group that an operation works on, or "" for the whole group.
func (s Spec) subject() string { return cmp.Or(s.Subject, strings.Join(s.Keys, ", ")) }

// checkStuck returns fault.Unavailable if too many stuck operations stand in the way of s. A stuck volume is no
// evidence against its pool, so it stops only further operations on itself. The caller must hold t.mu.
func (t *Table) checkStuck(s Spec) error {
	if s.Group == "" {
		return nil
	}
	var all []*entry
	bySubject := map[string][]*entry{}
	for e := range t.all {
		if e.Group == s.Group && e.isOverdue() {
			all, bySubject[e.subject] = append(all, e), append(bySubject[e.subject], e)
		}
	}
	switch subject := s.subject(); {
	case len(bySubject[""]) >= maxStuck:
		return stuckError(s.Group, bySubject[""])
	case len(bySubject[subject]) >= maxStuck:
		return stuckError(subject, bySubject[subject])
	case len(all) >= maxStuckInGroup:
		return stuckError(s.Group, all)
	}
	return nil
}

func stuckError(subject string, stuck []*entry) error {
	oldest := slices.MinFunc(stuck, func(a, b *entry) int { return a.Since.Compare(b.Since) })
	return fault.New(fault.Unavailable, "%d operations on %s are stuck, beginning with %s: check the running commands", len(stuck), subject, oldest.What)
}
