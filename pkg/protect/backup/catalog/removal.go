package catalog

import (
	"maps"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// Expired returns the backups that retention removes. Incomplete backups have no effect on complete ones.
func (s Series) Expired() []Entry {
	complete := slices.DeleteFunc(slices.Clone(s), func(e Entry) bool { return !e.IsComplete() })
	incomplete := slices.DeleteFunc(s.beyondRule(), func(e Entry) bool { return e.IsComplete() })
	last := s.lastBeforePromotion()
	return slices.DeleteFunc(append(complete.beyondRule(), incomplete...), func(e Entry) bool {
		isLastBeforePromotion := last.Generation < s.Newest().Generation && e.ID() == last.ID()
		isInGrace := isLastBeforePromotion && s.Newest().Time.Sub(e.Time) < promotionGrace
		isKeptByNewest := e.Time.Equal(s.Newest().Keeps)
		return isInGrace || isKeptByNewest
	})
}

// promotionGrace is how long the last backup before a promotion stays, because the standby may have had older data.
const promotionGrace = 30 * 24 * time.Hour

// lastBeforePromotion returns the newest sound backup of an earlier generation, or the zero value.
func (s Series) lastBeforePromotion() Entry {
	return slices.DeleteFunc(s.Sound(), func(e Entry) bool { return e.Generation == s.Newest().Generation }).Newest()
}

// beyondRule returns the backups that the retention rule does not keep. The rule is that of the newest backup, and
// counts only undamaged backups. A damaged one expires once its undamaged neighbors on both sides do.
func (s Series) beyondRule() (expired []Entry) {
	var times []time.Time
	for _, e := range s.Undamaged() {
		times = append(times, e.Time)
	}
	keep, followsKept := s.Newest().Policy.BackupRule().Keep(times), false
	for _, e := range s {
		// keep starts with the verdict on e, or on the next undamaged backup if e is damaged.
		hasNoUndamagedSuccessor := len(keep) == 0
		hasKeptPredecessor := e.Damaged && followsKept
		isKept := hasNoUndamagedSuccessor || keep[0] || hasKeptPredecessor
		if !e.Damaged {
			keep, followsKept = keep[1:], isKept
		}
		if !isKept {
			expired = append(expired, e)
		}
	}
	return expired
}

// Removal lists the changes that remove backups, in the order of their execution. Each must be complete before
// the next begins, so that a later removal can finish an interrupted one.
type Removal struct {
	// Save replaces the receipts that also name other backups.
	Save []Receipt
	// LastData is the data that no later backup follows. It is removed before its receipts, because it would
	// otherwise look like the data of a running backup. So that its absence does not count as damage, a receipt with
	// the field Removing announces it first. That receipt is removed last.
	LastData []string
	Receipts []string
	// OlderData follows the receipts, because a receipt without its data would count as damage.
	OlderData []string
	// Announcements has the receipts with which interrupted removals have announced their LastData.
	Announcements []string
}

// Remove plans the removal of the backups with the given IDs, and of the data of runs that did not finish.
// If damaged is true, it also gives up damaged receipts, and damaged data that no receipt names.
func (c *Catalog) Remove(ids []string, damaged bool) (plan Removal, err error) {
	removed, givenUp := setOf(ids), map[string]bool{}
	if damaged {
		givenUp = setOf(c.damagedSnapshots())
	}
	for _, id := range slices.Sorted(maps.Keys(c.Unreadable)) {
		if !givenUp[id] {
			return Removal{}, fault.New(fault.Precondition, "cannot remove backups, because the unreadable receipt %.8s may need their data: "+
				"run `tarn backup verify`, and then `tarn backup forget --damaged`", id)
		}
		plan.Receipts = append(plan.Receipts, id)
	}
	c.replaceReceipts(&plan, func(b Backup) bool { return removed[b.ID()] || c.isHalfRemoved(b) })
	c.releaseData(&plan, removed, givenUp, damaged)
	return plan, nil
}

// maxRun is the age at which the data of a run can no longer expect its receipt.
const maxRun = 7 * 24 * time.Hour

// Abandoned returns the old data of volumes that have no backup. Retention keeps it, because it is the last copy
// if another program has removed the receipts.
func (c *Catalog) Abandoned(now time.Time) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.Data)), func(id string) bool {
		uuid, serial := originOf(c.Data[id])
		mayHaveBackup := len(c.Unreadable) > 0 || len(c.series[uuid]) > 0
		mayGetReceipt := serial > now.Add(-maxRun).UnixMilli()
		return mayHaveBackup || mayGetReceipt
	})
}

// releaseData adds the data that no remaining backup names, unless it may still get a receipt.
func (c *Catalog) releaseData(plan *Removal, removed, givenUp map[string]bool, isForDamage bool) {
	remaining, isNamed, isNeeded := map[string]Series{}, map[string]bool{}, map[string]bool{}
	for uuid, s := range c.series {
		for _, e := range s {
			isNamed[e.Data] = true
			if !removed[e.ID()] {
				remaining[uuid], isNeeded[e.Data] = append(remaining[uuid], e), true
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(c.Data)) {
		uuid, serial := originOf(c.Data[id])
		if isNeeded[id] {
			continue
		}
		rest := remaining[uuid]
		losesAllBackups := len(rest) == 0 && len(c.series[uuid]) > 0
		// `restic copy` and `restic tag` give the data another ID.
		if mayBeRenamed := !isNamed[id] && c.lacksData(rest); mayBeRenamed {
			continue
		}
		givesUpLastBackup := isForDamage && len(rest) == 0
		if isOnlyData := !isNamed[id] && givesUpLastBackup && c.lacksData(c.series[uuid]); isOnlyData {
			continue
		}
		if hasLaterBackup := serial < rest.Undamaged().Newest().Serial; hasLaterBackup {
			plan.OlderData = append(plan.OlderData, id)
			continue
		}
		isRequested := isNamed[id] || givenUp[id] || c.removing[id]
		if isRequested || losesAllBackups {
			plan.LastData = append(plan.LastData, id)
		}
	}
}

// replaceReceipts adds the changes after which no receipt names a removed backup, and none is damaged.
func (c *Catalog) replaceReceipts(plan *Removal, isRemoved func(Backup) bool) {
	var stale []string
	isSafe, keepsBackups := map[string]bool{}, map[string]bool{}
	for _, s := range c.series {
		if slices.ContainsFunc(s, func(e Entry) bool { return !isRemoved(e.Backup) }) {
			keepsBackups[s.Newest().Owner.String()] = true
		}
	}
	isNeeded := func(r Chosen) bool { return keepsBackups[r.Owner.String()] && !c.isObsolete(r) }
	for _, id := range slices.Sorted(maps.Keys(c.Receipts)) {
		r := c.Receipts[id]
		if len(r.Removing) > 0 && len(r.Backups) == 0 {
			plan.Announcements = append(plan.Announcements, id)
			continue
		}
		if len(r.Choices) > 0 && !slices.ContainsFunc(r.Choices, isNeeded) {
			plan.Receipts = append(plan.Receipts, id)
			continue
		}
		isDamaged := slices.Contains(c.Verification.Damaged, id)
		if slices.ContainsFunc(r.Backups, isRemoved) || isDamaged || c.replaced[id] {
			stale = append(stale, id)
			continue
		}
		for _, b := range r.Backups {
			isSafe[b.ID()] = true
		}
	}
	for _, id := range stale {
		rest := Receipt{Choices: c.Receipts[id].Choices, Rivalries: c.Receipts[id].Rivalries, Supersedes: c.Receipts[id].Supersedes}
		for _, b := range c.Receipts[id].Backups {
			if !isRemoved(b) && !isSafe[b.ID()] {
				rest.Backups, isSafe[b.ID()] = append(rest.Backups, b), true
			}
		}
		if rest.HasFacts() {
			plan.Save = append(plan.Save, rest)
		}
	}
	plan.Receipts = append(plan.Receipts, stale...)
}
