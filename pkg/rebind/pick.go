package rebind

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/transfer"
)

// pick returns the volume of the last claim, or nil if the list has none. It never guesses between two.
func (s *search) pick(list []transfer.Candidate) (*transfer.Candidate, error) {
	if s.wanted != "" {
		list = named(list, s.wanted)
	}
	// A cluster that has a volume for the claim has no use for those of another cluster. A volume that is only
	// recovered does not count, because the recovery may not have reached the claim's last volume yet.
	isLocal := func(c transfer.Candidate) bool { return c.Tenure.Cluster == s.cluster || c.Tenure.Cluster == "" }
	if slices.ContainsFunc(list, func(c transfer.Candidate) bool { return c.Tenure.Cluster == s.cluster && !c.Tenure.IsWaiting }) {
		list = only(list, isLocal)
	}
	last := only(list, func(c transfer.Candidate) bool {
		return !slices.ContainsFunc(list, func(other transfer.Candidate) bool {
			return replaces(other, c) && (isLocal(other) || c.Tenure.Cluster != s.cluster)
		})
	})
	switch {
	case len(list) == 0:
		return nil, nil
	case len(last) == 1:
		return &last[0], nil
	case len(last) == 0: // they replace each other
		last = list
	}
	var names []string
	for _, c := range last {
		names = append(names, fmt.Sprintf("%s (%s, %s)", c.UUID, c.Volume, describe(c.Place, c.Time)))
	}
	return nil, fault.New(fault.Unavailable, "the claim has %d earlier volumes: annotate it with %s=UUID, using one of %s, or %s", len(last), transfer.Annotation, strings.Join(names, " and "), transfer.AskForEmpty)
}

// named returns the volumes that an annotation selects. A restore changes the UUID.
func named(list []transfer.Candidate, name string) []transfer.Candidate {
	uuid := input.Word(name)
	exact := only(list, func(c transfer.Candidate) bool { return c.UUID == uuid || c.Volume == name })
	restored := only(list, func(c transfer.Candidate) bool { return c.IsRestoredFrom(uuid) })
	if len(restored) > 0 && (len(exact) == 0 || exact[0].Place == record.Evicted) {
		return restored
	}
	return exact
}

// replaces reports whether old is out of date because of next. A volume that is live, or was used after its
// successor, never is.
func replaces(next, old transfer.Candidate) bool {
	isLater := next.Tenure.Turn == 0 || next.Tenure.Turn > old.Tenure.Turn
	switch isSuccessor := isLater && slices.Contains(next.Restored.Predecessors, old.UUID); {
	case old.Place == record.InPool:
		return false
	case next.Place == record.InPool:
		return isSuccessor || !old.HasRebind
	default:
		return isSuccessor && !old.Time.After(cmp.Or(next.Since, next.Time))
	}
}

func only(list []transfer.Candidate, keep func(transfer.Candidate) bool) []transfer.Candidate {
	return slices.DeleteFunc(slices.Clone(list), func(c transfer.Candidate) bool { return !keep(c) })
}
