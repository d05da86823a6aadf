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
	return map[record.Place]int{record.InPool: 0, record.InTrash: 1, record.InBackup: 2, record.Evicted: 4, record.Expired: 4}[c.Place]
}

// precedence orders the answers of hosts about one backup. A host with few volumes has the fewest doubts.
func precedence(c reassign.Candidate) int {
	return -slices.Index([]reassign.Standing{reassign.Earlier, reassign.Doubtful, reassign.Concurrent, reassign.Own}, c.Backup.Standing)
}

// Merge returns each volume once, at the best place for its data. Only two datasets with one UUID both remain.
func Merge(list Volumes) (merged Volumes) {
	list = slices.Clone(list)
	slices.SortStableFunc(list, func(a, b reassign.Candidate) int {
		return cmp.Or(cmp.Compare(a.UUID, b.UUID), cmp.Compare(rank(a), rank(b)), b.Time.Compare(a.Time), cmp.Compare(precedence(a), precedence(b)))
	})
	for _, c := range list {
		if len(merged) == 0 || merged[len(merged)-1].UUID != c.UUID || IsAtHand(c) {
			merged = append(merged, c)
			continue
		}
		switch best := &merged[len(merged)-1]; {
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
		case best.Place == record.InBackup && !c.Time.Before(best.Backup.Deleted):
			best.Backup.Loss, best.Backup.Deleted, best.Assignment, best.HasRebind = c.Place, c.Time, c.Assignment, true
			best.Restored = best.Restored.Replacing(c.Restored.Predecessors...)
			best.Restored.Use = cmp.Or(c.Restored.Use, best.Restored.Use)
		}
	}
	return merged
}
