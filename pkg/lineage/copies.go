package lineage

import (
	"cmp"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// MayBeUnused reports whether a volume was restored, and nothing proves that it has been used since.
// For the copies of version 0.4.0, nothing proves the opposite either.
func MayBeUnused(c reassign.Candidate) bool {
	isCopy := c.Restored.Backup != "" || c.Backup.IsCopy || c.Assignment.IsWaiting && c.Assignment.From == record.InBackup
	return c.Restored.IsUnused || isCopy && c.Restored.Last.IsZero() && c.Assignment.Turn == 0
}

// copyTime returns the time of the backup from which a volume was made, or zero if it is unknown.
func copyTime(c reassign.Candidate) time.Time {
	if c.Assignment.From == record.InBackup {
		return cmp.Or(c.Restored.CopyOf, c.Assignment.Time)
	}
	return c.Restored.CopyOf
}

// hasDataAfter reports whether a volume may hold writes from after a time.
func hasDataAfter(c reassign.Candidate, t time.Time) bool {
	switch {
	case c.Place == record.InBackup && c.Restored.IsUnused && c.Backup.Changed.Equal(c.Since):
		return copyTime(c).After(t)
	case c.Place == record.InBackup:
		return cmp.Or(c.Backup.Changed, c.Time).After(t) // a host of version 0.4.0 sends only Time
	case IsAtHand(c) && c.Restored.IsUnused:
		return copyTime(c).After(t)
	case c.Place == record.InTrash:
		return c.Time.After(t)
	}
	return c.Place == record.InPool
}

// withoutStaleCopies omits the unused copies that are lost, that only repeat another copy or backup, or that are older
// than the data of a used volume.
func withoutStaleCopies(list Volumes) (kept Volumes) {
	for _, c := range list {
		isStale := c.Restored.IsUnused && (!HasData(c) || c.Backup.IsDamaged && !IsAtHand(c) || list.has(func(other reassign.Candidate) bool {
			if !other.Restored.IsUnused {
				return hasDataAfter(other, copyTime(c)) || c.Place == record.InBackup && (c.Backup.IsCopy || c.Restored.LacksFiles) && isOriginal(other, c)
			}
			// The later copy wins, because the first one has been written on the host, or has another encryption.
			return isTwin(other, c) && (rank(other) < rank(c) || rank(other) == rank(c) && Follows(other, c) && !Follows(c, other))
		}) || kept.has(func(other reassign.Candidate) bool { return other.Restored.IsUnused && isTwin(other, c) }))
		if !isStale {
			kept = append(kept, c)
		}
	}
	return kept
}

// isOriginal reports whether c has backups from which a copy was made.
func isOriginal(c, copied reassign.Candidate) bool {
	return c.Place == record.InBackup && !c.Backup.IsDamaged && isCopyOf(copied, c)
}

// isCopyOf reports whether a restored volume has its data from a backup of c.
func isCopyOf(copied, c reassign.Candidate) bool {
	return slices.Index(copied.Restored.Predecessors, c.UUID) == 0
}

// isTwin reports whether two volumes were restored from the same volume.
func isTwin(a, b reassign.Candidate) bool {
	return len(a.Restored.Predecessors) > 0 && len(b.Restored.Predecessors) > 0 && a.Restored.Predecessors[0] == b.Restored.Predecessors[0] &&
		copyTime(a).Equal(copyTime(b))
}
