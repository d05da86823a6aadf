// Package lineage decides which of a claim's volumes has its last data. Restores and rebind both use it.
// It does no I/O, and never guesses: if two volumes could be the last, it returns both.
// docs/development/rebind.md explains the rules.
package lineage

import (
	"cmp"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// Volumes lists what pools and repositories have of one claim.
type Volumes []reassign.Candidate

// Only returns the volumes for which keep is true.
func (list Volumes) Only(keep func(reassign.Candidate) bool) Volumes {
	return slices.DeleteFunc(slices.Clone(list), func(c reassign.Candidate) bool { return !keep(c) })
}

func (list Volumes) has(matches func(reassign.Candidate) bool) bool {
	return slices.ContainsFunc(list, matches)
}

// Last returns the volume with the claim's last data, or all that could be it. That volume can be lost.
// cluster is the ID of the claim's cluster, or empty for a command.
func Last(list Volumes, cluster string) Volumes {
	a := asker(cluster)
	list = withoutStaleCopies(a.withoutForeign(Merge(list)))
	last := list.Only(func(old reassign.Candidate) bool {
		return !list.has(func(next reassign.Candidate) bool { return next.UUID != old.UUID && a.replaces(next, old) })
	})
	if len(last) == 0 { // they replace each other
		last = list
	}
	// An expiry is no reason to wait, unless the choice is a volume that the expired one has followed, or another cluster's.
	relevant := last.Only(func(c reassign.Candidate) bool {
		return c.Place != record.Expired || last.has(func(old reassign.Candidate) bool {
			return HasData(old) && (Follows(c, old) || a.owns(c) && a.isForeign(old))
		})
	})
	if len(relevant) == 0 && len(last) > 0 {
		return Volumes{slices.MaxFunc(last, func(a, b reassign.Candidate) int { return a.Time.Compare(b.Time) })}
	}
	return relevant
}

// HasData reports whether more than a record of the volume is left.
func HasData(c reassign.Candidate) bool {
	return c.Place != record.Evicted && c.Place != record.Expired
}

// IsAtHand reports whether the volume is in a pool or its trash.
func IsAtHand(c reassign.Candidate) bool {
	return c.Place == record.InPool || c.Place == record.InTrash
}

// Follows reports whether old existed when next was made, or got its last claim.
func Follows(next, old reassign.Candidate) bool {
	return slices.Contains(next.Restored.Predecessors, old.UUID)
}

// asker is the ID of a cluster, or empty for a command.
type asker string

func (a asker) owns(c reassign.Candidate) bool {
	if a == "" {
		return c.Backup.Standing == reassign.Own
	}
	return c.Assignment.Cluster == string(a)
}

// isForeign is false for a volume that a command has restored, because any cluster can have bound it.
func (a asker) isForeign(c reassign.Candidate) bool {
	return !a.owns(c) && c.Assignment.OwnCluster() != ""
}

// withoutForeign omits the volumes of other clusters that cannot be meant, because the claim has its own.
func (a asker) withoutForeign(list Volumes) Volumes {
	return list.Only(func(c reassign.Candidate) bool {
		return !list.has(func(own reassign.Candidate) bool {
			if c.Backup.Standing == reassign.Concurrent && c.Place == record.InBackup {
				return own.Place != record.InBackup || own.Backup.Standing == reassign.Own
			}
			// A volume that is only recovered does not count, because the recovery may be incomplete. Neither
			// does one that an application has started on, without a search for its earlier data.
			hasSearched := own.Assignment.Turn > 0 && c.Place != record.InBackup
			return a.isForeign(c) && a.owns(own) && !own.Assignment.IsWaiting && !own.Restored.IsUnused && (hasSearched || Follows(own, c) || Follows(c, own))
		})
	})
}

// replaces reports whether old is out of date because of next. A volume that is live, or was used after its
// successor, never is.
func (a asker) replaces(next, old reassign.Candidate) bool {
	isSuccessor := Follows(next, old) && (next.Assignment.Turn == 0 || next.Assignment.Turn > old.Assignment.Turn)
	switch {
	case old.Place == record.InPool, a.isForeign(next) && a.owns(old):
		return false
	case next.Restored.IsUnused && !old.Restored.IsUnused && HasData(old) && !isCopyOf(next, old) && next.Restored.Original != old.UUID:
		// next is a copy of a third volume, so it lacks old's data even if old was idle. It wins only if it is newer.
		// An imported copy also needs proof that old was deleted, which backups alone do not give.
		return isSuccessor && end(old).Before(copyTime(next)) && !(next.Restored.IsImported && isOnlyBackup(old))
	case MayBeUnused(next):
		return isSuccessor && !hasDataAfter(old, copyTime(next))
	case isSuccessor && !next.Restored.Last.IsZero() && end(old).After(next.Restored.Last):
		return false
	case isSuccessor && isSameCluster(next, old) && !next.Restored.Last.IsZero():
		return true
	case isOutlived(old, next):
		return true
	case isSuccessor:
		return next.Place == record.InPool || !end(old).After(start(next)) && !mayBeTrial(next, old)
	case next.Place == record.InPool && !old.HasRebind:
		return true
	}
	return outranksBackup(next, old)
}

func isSameCluster(a, b reassign.Candidate) bool {
	isSameWriter := a.Backup.Installation == "" || b.Backup.Installation == "" || a.Backup.Installation == b.Backup.Installation
	return a.Assignment.OwnCluster() != "" && a.Assignment.OwnCluster() == b.Assignment.OwnCluster() && isSameWriter
}

// isOutlived reports whether a user has gone back from a successor that has left its pool since.
func isOutlived(successor, earlier reassign.Candidate) bool {
	isRelated := isSameCluster(successor, earlier) || earlier.Assignment.Former != "" && earlier.Assignment.Former == successor.Assignment.Cluster
	return !IsAtHand(successor) && HasData(earlier) && isRelated && Follows(successor, earlier) && earlier.Restored.Last.After(end(successor))
}

// mayBeTrial reports whether another cluster may have restored old for a trial, shortly before old's own cluster
// was lost. A rebuilt cluster differs only in that it continues when old's next backup is missing.
func mayBeTrial(next, old reassign.Candidate) bool {
	isElsewhere := next.Assignment.Cluster != old.Assignment.Cluster && next.Assignment.First != old.Assignment.Cluster || next.Backup.Installation != old.Backup.Installation
	return next.Assignment.Cluster != "" && old.Assignment.Cluster != "" && isElsewhere && isOnlyBackup(next) && isOnlyBackup(old) &&
		next.Backup.Standing != reassign.Own && !next.Time.After(old.Backup.Overdue)
}

// outranksBackup reports whether a pool's volume with rebind is later than an unrelated one that only has backups.
// That is not so for a volume that has started empty after the loss of old's cluster.
func outranksBackup(next, old reassign.Candidate) bool {
	hasStartedEmpty := next.Assignment.From == "" && !next.Assignment.IsWaiting && next.Restored.Backup == ""
	switch {
	case !isOnlyBackup(old), isOnlyBackup(next), next.Place == record.Expired, !next.HasRebind, Follows(old, next):
		return false
	case hasStartedEmpty && old.Assignment.Cluster != "" && old.Assignment.Cluster != next.Assignment.Cluster:
		return false
	case next.Place == record.InPool:
		return next.Since.IsZero() || !old.Since.After(next.Since)
	}
	return !end(old).After(end(next))
}

// isOnlyBackup reports whether no pool has the volume, or a record of it.
func isOnlyBackup(c reassign.Candidate) bool {
	return c.Place == record.InBackup && c.Backup.Loss == ""
}

// end returns the time of a volume's deletion, or else that of its last backup.
func end(c reassign.Candidate) time.Time { return cmp.Or(c.Backup.Deleted, c.Time) }

// start returns a time by which a volume that is not live has existed.
func start(c reassign.Candidate) time.Time {
	if isOnlyBackup(c) {
		return cmp.Or(c.Since, c.Time)
	}
	return end(c)
}
