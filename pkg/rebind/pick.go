package rebind

import (
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/lineage"
)

// pick returns the volume with the claim's last data, or nil if it has had no volume. It never guesses between two.
func (s *search) pick() (*reassign.Candidate, error) {
	list := s.all()
	if s.wanted != "" {
		list = s.named()
	}
	switch last := lineage.Last(list, s.cluster); len(last) {
	case 0:
		return nil, nil
	case 1:
		return &last[0], nil
	default:
		return nil, s.choiceError(last)
	}
}

func (s *search) choiceError(rivals lineage.Volumes) error {
	var remedy string
	if slices.ContainsFunc(rivals, func(c reassign.Candidate) bool { return lineage.IsAtHand(c) && c.Assignment.Cluster != s.cluster }) {
		remedy = "; if the other cluster is lost, run `tarn recover` first"
	}
	return fault.New(fault.Unavailable, "the claim has %d earlier volumes: annotate it with %s=UUID, using one of %s, or %s%s", len(rivals), reassign.Annotation, rivals, reassign.AskForEmpty, remedy)
}

// named returns the volume that the annotation selects, with the copies that can stand in for it.
func (s *search) named() lineage.Volumes {
	all := lineage.Merge(slices.Concat(s.all(), s.others.Only(func(c reassign.Candidate) bool { return c.Backup.Standing == reassign.Foreign })))
	uuid := input.Word(s.wanted)
	exact := all.Only(func(c reassign.Candidate) bool { return c.UUID == uuid || c.Volume == s.wanted })
	if atHand := exact.Only(lineage.IsAtHand); len(atHand) > 0 {
		return atHand
	}
	// A restored volume has a new UUID, but an annotation that stays in git still names the old one. The restored
	// volume therefore stands in for it, or each new claim would go back to the old backup.
	restored := all.Only(func(c reassign.Candidate) bool {
		isRestored := c.IsRestoredFrom(uuid) || c.Place == record.InBackup && !c.Restored.CopyOf.IsZero() && slices.Index(c.Restored.Predecessors, uuid) == 0
		return isRestored && lineage.HasData(c) && (!s.isInherited && (c.Assignment.Cluster == s.cluster || continues(c, exact)) || lineage.IsAtHand(c) && c.Restored.IsUnused)
	})
	if used := restored.Only(func(c reassign.Candidate) bool { return !c.Restored.IsUnused }); len(used) > 0 {
		return used
	}
	return append(exact, restored...)
}

// continues reports whether a later cluster of the same installation has replaced the original with its copy.
func continues(copied reassign.Candidate, original lineage.Volumes) bool {
	if len(original) != 1 || copied.Backup.Standing != reassign.Earlier || copied.Backup.Installation != original[0].Backup.Installation {
		return false
	}
	last := lineage.Last(lineage.Volumes{copied, original[0]}, "")
	return len(last) == 1 && last[0].UUID == copied.UUID
}
