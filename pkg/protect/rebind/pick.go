package rebind

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/lineage"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// pick returns the volume with the claim's last data, or nil if it has used no volume. It never guesses between two.
func (s *search) pick() (*reassign.Candidate, error) {
	last := s.decision().Last
	if origin := s.wantedOrigin(); origin != "" {
		last = lineage.DecideFrom(s.all(), s.cluster, origin).Last
	}
	if namesVolume := s.wanted != "" && s.wantedOrigin() == ""; namesVolume {
		last = s.named()
	} else if len(last) == 1 {
		last = append(last, s.importsSince(last[0])...)
	}
	if haveNoData := len(last.Only(lineage.HasData)) == 0; haveNoData && len(last) > 1 {
		evicted := last.Only(func(c reassign.Candidate) bool { return c.Place == record.Evicted })
		last = append(evicted, last...)[:1] // only an eviction makes the claim wait
	}
	switch len(last) {
	case 0:
		return nil, nil
	case 1:
		return new(s.copyOr(last[0])), nil
	}
	return nil, s.choiceError(last)
}

func (s *search) decision() lineage.Decision { return lineage.Decide(s.all(), s.cluster) }

// importsSince returns the unused copies of other data that a user has put into the pool for this claim since its last
// choice. The claim waits for them, because only that user knows whether they are meant to replace its data.
func (s *search) importsSince(last reassign.Candidate) lineage.Volumes {
	return s.local.Only(func(c reassign.Candidate) bool {
		isUnusedImport := c.Place == record.InPool && c.Restored.IsUnused && c.Restored.IsImported
		hasOtherData := !c.IsRestoredFrom(last.UUID)
		isNew := !last.Choice.Lists(c.UUID)
		return isUnusedImport && hasOtherData && isNew
	})
}

// copyOr returns an unused copy of c's newest backup if a pool has one, and otherwise c. A rebind finds its own restore
// in this way.
func (s *search) copyOr(c reassign.Candidate) reassign.Candidate {
	if c.Place != record.InBackup {
		return c
	}
	mayBeForeign := c.Backup.Standing.IsUncertain() && c.Choice.Cluster != s.cluster
	needsUser := c.Backup.Lacks != "" || c.Backup.Suspicion != "" || mayBeForeign
	if needsUser && s.wanted == "" {
		return c
	}
	copies := lineage.Merge(s.all()).Only(func(copied reassign.Candidate) bool {
		hasSameData := c.Backup.Data != "" && copied.Choice.Source == c.Backup.Data
		isAfterLastChange := !copied.Restored.CopyOf.Before(cmp.Or(c.Backup.Changed, c.Time))
		hasNewest := hasSameData || isAfterLastChange
		return copied.Place == record.InPool && standsInFor(copied, c.UUID) && hasNewest
	})
	// A user repeats a restore if the first copy has been written on the host, or has another encryption.
	for _, copied := range copies {
		if !slices.ContainsFunc(copies, func(later reassign.Candidate) bool { return slices.Contains(later.Restored.Predecessors, copied.UUID) }) {
			return copied
		}
	}
	return c
}

// standsInFor reports whether c is an unused copy of a backup of the volume with a UUID. A salvaged one lacks data, so a
// claim gets it only if the annotation names it.
func standsInFor(c reassign.Candidate, uuid string) bool {
	return c.Restored.IsUnused && c.IsRestoredFrom(uuid) && !c.Restored.IsSalvaged()
}

func (s *search) choiceError(rivals lineage.Volumes) error {
	var remedy string
	if slices.ContainsFunc(rivals, func(c reassign.Candidate) bool { return lineage.IsAtHand(c) && c.Assignment.Cluster != s.cluster }) {
		remedy = "; if the other cluster is lost, run `tarn recover` first"
	}
	return fault.New(fault.Unavailable, "the claim has %d earlier volumes: annotate it with %s=UUID, using one of %s, or %s%s; `kubectl tarn choose` answers for many claims",
		len(rivals), volume.RebindAnnotation, rivals, reassign.AskForEmpty, remedy)
}

// named returns the volume that the annotation selects.
func (s *search) named() lineage.Volumes {
	exact := lineage.Merge(s.all()).Only(s.isWanted)
	if atHand := exact.Only(lineage.IsAtHand); len(atHand) > 0 {
		return atHand
	}
	// A restored volume has a new UUID, but an annotation that stays in git still names the old one. The restored
	// volume therefore stands in for it, or each new claim would go back to the old backup.
	wanted := input.Word(s.wanted)
	if last := s.decision().Last; len(last) == 1 && !s.isInherited {
		isRestoredFromWanted := slices.Index(last[0].Restored.Predecessors, wanted) == 0 && isCopy(last[0])
		if isRestoredFromWanted && lineage.HasData(last[0]) {
			return last
		}
	}
	if len(exact) == 0 { // an administrator may have restored it from another installation
		return s.local.Only(func(c reassign.Candidate) bool {
			return lineage.IsAtHand(c) && standsInFor(c, wanted)
		})
	}
	return exact
}

// wantedOrigin returns the installation or cluster that the annotation selects, or "".
func (s *search) wantedOrigin() string {
	if origin, hasPrefix := strings.CutPrefix(input.Word(s.wanted), volume.RebindFrom); hasPrefix {
		return strings.TrimSpace(origin)
	}
	return ""
}

func isCopy(c reassign.Candidate) bool {
	return c.Choice.Source != "" || !c.Restored.DataTime().IsZero()
}

func (s *search) isWanted(c reassign.Candidate) bool {
	return c.UUID == input.Word(s.wanted) || c.Volume == s.wanted
}

// foreignWanted returns the backups of another installation that the annotation selects.
func (s *search) foreignWanted() lineage.Volumes {
	return s.others.Only(func(c reassign.Candidate) bool {
		return c.Backup.Standing == reassign.Foreign && (s.isWanted(c) || lineage.IsFrom(c, s.wantedOrigin()))
	})
}
