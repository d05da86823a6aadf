// Package lineage decides which of a claim's volumes has its data. Restores and rebind both use it.
// It decides only by recorded choices, and reads no clock. If they leave several volumes, it returns them all.
// docs/rebind.md states the rules.
package lineage

import (
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// Volumes lists what pools and repositories have of one claim.
type Volumes []reassign.Candidate

// Only returns the volumes for which keep is true.
func (list Volumes) Only(keep func(reassign.Candidate) bool) Volumes {
	return slices.DeleteFunc(slices.Clone(list), func(c reassign.Candidate) bool { return !keep(c) })
}

// Rule names a reason why a volume is not the claim's data.
type Rule string

// Decide applies the rules in this order. Their values appear in JSON.
const (
	OtherInstallation Rule = "OtherInstallation"
	Discarded         Rule = "Discarded"
	UnusedCopy        Rule = "UnusedCopy"
	OtherCluster      Rule = "OtherCluster"
	Replaced          Rule = "Replaced"
)

// Loser is a volume that a rule has excluded.
type Loser struct {
	reassign.Candidate
	Rule Rule
	// Reason completes the sentence "The claim does not get the volume, because ...".
	Reason string
}

// Decision is the result of Decide.
type Decision struct {
	// Last has the volume that the claim has used last, which can be lost. If it has several, only a user can choose.
	Last   Volumes
	Losers []Loser
}

// LostTo returns the volumes that a rule has excluded.
func (d Decision) LostTo(rule Rule) (list Volumes) {
	for _, l := range d.Losers {
		if l.Rule == rule {
			list = append(list, l.Candidate)
		}
	}
	return list
}

// Decide finds the claim's data. cluster is the ID of the claim's cluster, or empty for a command.
func Decide(list Volumes, cluster string) Decision {
	d := Decision{Last: Merge(list)}
	a := newAsker(cluster, d.Last)
	d.apply(OtherInstallation, isOfOtherInstallation)
	d.apply(Discarded, isDiscarded)
	d.apply(UnusedCopy, isUnusedCopy)
	d.apply(OtherCluster, a.isOfOtherCluster)
	d.apply(Replaced, a.isReplaced)
	return d
}

// DecideFrom is like Decide, after a user has said which installation or cluster this one continues.
func DecideFrom(list Volumes, cluster, origin string) Decision {
	all := Merge(list)
	return Decide(all.Only(func(c reassign.Candidate) bool { return IsFrom(c, origin) || all.IsOwn(c, cluster) }), cluster)
}

// IsFrom reports whether Origin shows an installation or cluster for a volume.
func IsFrom(c reassign.Candidate, origin string) bool {
	return origin != "" && (c.Backup.Installation == origin || c.Assignment.Cluster == origin)
}

// apply excludes each volume for which judge returns a reason. judge also gets the volumes that earlier rules have left.
func (d *Decision) apply(rule Rule, judge func(c reassign.Candidate, left Volumes) (reason string)) {
	var kept Volumes
	var losers []Loser
	for _, c := range d.Last {
		if reason := judge(c, d.Last); reason == "" {
			kept = append(kept, c)
		} else {
			losers = append(losers, Loser{c, rule, reason})
		}
	}
	if replaceEachOther := rule == Replaced && len(kept) == 0; !replaceEachOther {
		d.Last, d.Losers = kept, append(d.Losers, losers...)
	}
}

func isOfOtherInstallation(c reassign.Candidate, _ Volumes) string {
	if c.Backup.Standing != reassign.Foreign {
		return ""
	}
	return "it belongs to the installation " + c.Backup.Installation
}

func isDiscarded(c reassign.Candidate, _ Volumes) string {
	if c.Choice.Discarded.IsZero() {
		return ""
	}
	return "it was discarded at " + Stamp(c.Choice.Discarded)
}

func isUnusedCopy(c reassign.Candidate, _ Volumes) string {
	if !c.Restored.IsUnused {
		return ""
	}
	return "it is a copy that no pod has used"
}

func (a asker) isOfOtherCluster(c reassign.Candidate, left Volumes) string {
	mayBeOfThisCluster := c.Choice.Cluster == "" && c.Backup.Standing != reassign.Concurrent
	if a.owns(c) || mayBeOfThisCluster {
		return ""
	}
	isAliveBeside := c.Backup.Standing == reassign.Concurrent && !IsAtHand(c)
	for _, own := range left.Only(a.owns) {
		if a.hasChosen(own) || isAliveBeside {
			return "another cluster has used it, and this cluster has chosen " + own.UUID
		}
	}
	return ""
}

func (a asker) isReplaced(c reassign.Candidate, left Volumes) string {
	for _, next := range left {
		if next.UUID != c.UUID && next.Choice.Covers(c.UUID, c.Choice) && a.maySucceed(next, c) {
			return "the claim has chosen " + next.UUID + " in its place"
		}
	}
	return ""
}

// HasData reports whether more than a record of the volume is left.
func HasData(c reassign.Candidate) bool { return IsAtHand(c) || c.Place == record.InBackup }

// IsAtHand reports whether the volume is in a pool or its trash.
func IsAtHand(c reassign.Candidate) bool {
	return c.Place == record.InPool || c.Place == record.InTrash
}
