package lineage

import (
	"cmp"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// rank is lowest for the best source of a volume's data.
func rank(c reassign.Candidate) int {
	if c.Place == record.InBackup && c.Backup.IsDamaged {
		return 3
	}
	return map[record.Place]int{record.InPool: 0, record.InTrash: 1, record.InBackup: 2, record.Evicted: 4, record.Expired: 4, record.Lost: 5}[c.Place]
}

// precedence orders the answers of hosts about one backup. A host with few volumes has the fewest doubts.
func precedence(c reassign.Candidate) int {
	return -slices.Index([]reassign.Standing{reassign.Earlier, reassign.Doubtful, reassign.Concurrent, reassign.Own}, c.Backup.Standing)
}

// Merge returns each volume once, at the best place for its data, and with its latest choice. Only two datasets with one
// UUID both remain.
func Merge(list Volumes) (merged Volumes) {
	list = slices.Clone(list)
	slices.SortStableFunc(list, func(a, b reassign.Candidate) int {
		return cmp.Or(cmp.Compare(a.UUID, b.UUID), cmp.Compare(rank(a), rank(b)), b.Time.Compare(a.Time), cmp.Compare(precedence(a), precedence(b)))
	})
	for _, c := range list {
		c.Choice = c.Choice.OrImplied(c.Assignment)
		if len(merged) == 0 || merged[len(merged)-1].UUID != c.UUID || IsAtHand(c) {
			merged = append(merged, c)
			continue
		}
		best := &merged[len(merged)-1]
		mergeChoice(best, c)
		mergePlace(best, c)
	}
	return merged
}

// mergeChoice takes the later of a volume's two choices. A repository can lag behind the pool, and a promoted pool
// behind the repository.
func mergeChoice(best *reassign.Candidate, other reassign.Candidate) {
	later, earlier := best.Choice, other.Choice
	if earlier.Number > later.Number {
		later, earlier = earlier, later
	}
	if earlier.Number > 0 {
		later = later.Inheriting(earlier)
	}
	best.Choice = later
	best.Restored.IsUnused = best.Restored.IsUnused && later.Number == 0
}

// mergePlace adds what a worse place has recorded about the same volume.
func mergePlace(best *reassign.Candidate, c reassign.Candidate) {
	isNote := c.Place == record.Evicted || c.Place == record.Expired
	switch {
	case c.Place == record.InBackup:
		if best.Since.IsZero() || c.Since.Before(best.Since) {
			best.Since = c.Since
		}
		if c.Backup.IsDamaged { // another target has the last sound backup
			c.Backup.Skipped = c.Time
		}
		if best.Place == record.InBackup && c.Backup.Skipped.After(cmp.Or(best.Backup.Skipped, best.Time)) {
			best.Backup.Skipped = c.Backup.Skipped
		}
	case best.Place == record.InBackup && isNote:
		best.Backup.Loss, best.Backup.Deleted, best.Assignment, best.HasRebind = c.Place, c.Time, c.Assignment, true
		best.Restored.IsUnused = best.Restored.IsUnused && c.Restored.IsUnused
	}
}
