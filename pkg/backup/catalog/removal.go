package catalog

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// Expired returns the backups that the rule of the newest one does not keep. A damaged backup takes no place
// from a sound one, and expires after the sound ones before and after it.
func (s Series) Expired() (expired []Entry) {
	var times []time.Time
	for _, e := range s.Sound() {
		times = append(times, e.Time)
	}
	keep, followsKept := s.Newest().Policy.BackupRule().Keep(times), false
	for _, e := range s {
		isKept := len(keep) == 0 || keep[0] || e.Damaged && followsKept
		if !e.Damaged {
			keep, followsKept = keep[1:], isKept
		}
		if !isKept {
			expired = append(expired, e)
		}
	}
	return expired
}

// Removal lists the changes that remove backups. All receipts must be saved before anything is forgotten.
type Removal struct {
	// Save replaces the receipts that also name other backups.
	Save []Receipt
	// Forget lists restic snapshots.
	Forget []string
}

// Remove plans the removal of the backups with the given IDs, and of the data of runs that did not finish.
// If damaged is true, it also gives up damaged receipts, and damaged data that no receipt names.
func (c *Catalog) Remove(ids []string, damaged bool) (plan Removal, err error) {
	givenUp := map[string]bool{}
	if damaged {
		givenUp = setOf(c.damagedSnapshots())
	}
	for _, id := range slices.Sorted(maps.Keys(c.Unreadable)) {
		if !givenUp[id] {
			return Removal{}, fault.New(fault.Precondition, "cannot remove backups, because the unreadable receipt %.8s may need their data: run `tarn backup verify`", id)
		}
		plan.Forget = append(plan.Forget, id)
	}
	removed, isNeeded := setOf(ids), map[string]bool{}
	for _, s := range c.series {
		for _, e := range s {
			isNeeded[e.Data] = isNeeded[e.Data] || !removed[e.ID()]
		}
	}
	c.replaceReceipts(&plan, func(b Backup) bool { return removed[b.ID()] || c.Data[b.Data] == nil })
	for _, id := range slices.Sorted(maps.Keys(c.Data)) {
		if needed, isNamed := isNeeded[id]; !needed && (isNamed || givenUp[id] || c.isAbandoned(id)) {
			plan.Forget = append(plan.Forget, id)
		}
	}
	return plan, nil
}

// replaceReceipts adds the changes after which no receipt names a removed backup, and none is damaged.
func (c *Catalog) replaceReceipts(plan *Removal, isRemoved func(Backup) bool) {
	var stale []string
	isSafe := map[string]bool{}
	for _, id := range slices.Sorted(maps.Keys(c.Receipts)) {
		r := c.Receipts[id]
		if slices.ContainsFunc(r.Backups, isRemoved) || slices.Contains(c.Verification.Damaged, id) ||
			r.Verification != nil && r.Verification.Serial < c.Verification.Serial {
			stale = append(stale, id)
			continue
		}
		for _, b := range r.Backups {
			isSafe[b.ID()] = true
		}
	}
	for _, id := range stale {
		var rest Receipt
		for _, b := range c.Receipts[id].Backups {
			if !isRemoved(b) && !isSafe[b.ID()] {
				rest.Backups, isSafe[b.ID()] = append(rest.Backups, b), true
			}
		}
		if len(rest.Backups) > 0 {
			plan.Save = append(plan.Save, rest)
		}
	}
	plan.Forget = append(plan.Forget, stale...)
}

// isAbandoned reports whether data without a receipt will never get one, because a later run has succeeded.
func (c *Catalog) isAbandoned(data string) bool {
	serial, err := strconv.ParseInt(tagValue(c.Data[data], serialTag), 10, 64)
	return err == nil && serial < c.Of(tagValue(c.Data[data], uuidTag)).Sound().Newest().Serial
}
