package catalog

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// This file lets the backups of replaced and discarded volumes expire. It measures time by later backups, so nothing
// expires while a host makes none.

// indexSuccessors follows the indexing of the series and the choices.
func (c *Catalog) indexSuccessors() {
	c.successors = map[string]string{}
	for _, uuid := range slices.Sorted(maps.Keys(c.series)) {
		present := c.series[uuid]
		for _, r := range present.Newest().Retired {
			if isLatest := present.Newest().Serial > c.series[c.successors[r.UUID]].Newest().Serial; isLatest && c.isStillRetired(r, present) {
				c.successors[r.UUID] = uuid
			}
		}
	}
}

// isStillRetired is false if a replaced volume has come back, or if its backups may be another claim's or installation's.
func (c *Catalog) isStillRetired(r record.Retirement, present Series) bool {
	former := c.series[r.UUID]
	if len(former.byInstallation()) != 1 || len(present.byInstallation()) != 1 {
		return false
	}
	last, newest := former.Newest(), present.Newest()
	hasComeBack := last.Time.After(r.At) || last.Serial >= newest.Serial || c.LastChoice(r.UUID, time.Time{}).Number > r.Number
	isSameInstallation := former.installation() == "" || former.installation() == present.installation()
	return !hasComeBack && isSameInstallation && last.Owner.HasClaimOf(newest.Owner)
}

// Expired returns the backups of a volume that retention removes. Unlike Series.Expired, it knows which volumes were
// replaced or discarded, and keeps the backups on which other volumes depend.
func (c *Catalog) Expired(s Series) []Entry {
	if len(s) == 0 {
		return nil
	}
	var expired []Entry
	switch successor := c.successors[s[0].UUID]; {
	case successor != "":
		expired = c.expiredAfterReplacement(s, c.series[successor])
	case c.hasDiscardEnded(s):
		expired = slices.Clone(s)
	default:
		expired = s.Expired()
	}
	return slices.DeleteFunc(expired, func(e Entry) bool { return c.IsLent(e.Backup) })
}

// expiredAfterReplacement applies the present volume's schedule to all of the claim's backups as one series. The former
// volume keeps its last backup, and its last sound one, for the schedule's reach.
func (c *Catalog) expiredAfterReplacement(former, present Series) []Entry {
	all, newest := slices.Clone(present), present.Newest()
	var replacedAt time.Time
	for _, r := range newest.Retired {
		if c.successors[r.UUID] == newest.UUID {
			all = append(all, c.series[r.UUID]...)
		}
		if r.UUID == former[0].UUID {
			replacedAt = r.At
		}
	}
	slices.SortStableFunc(all, func(a, b Entry) int { return cmp.Compare(a.Serial, b.Serial) })
	keepsLast := !hasPassed(newest.Policy.BackupRule().Reach(), replacedAt, present.Sound().Newest().Time)
	return slices.DeleteFunc(all.Expired(), func(e Entry) bool {
		isLast := e.ID() == former.Newest().ID() || e.ID() == former.Sound().Newest().ID()
		return e.UUID != former[0].UUID || isLast && keepsLast
	})
}

// hasPassed is never true for the reach of a schedule without periods.
func hasPassed(reach time.Duration, since, now time.Time) bool {
	return reach > 0 && now.Sub(since) >= reach
}

// DiscardedAt returns the time at which a user has discarded a volume, or zero if it has been used since.
func (c *Catalog) DiscardedAt(uuid string) time.Time {
	if r := c.LastChoice(uuid, time.Time{}); c.series[uuid].Newest().Serial <= r.After {
		return r.Discarded
	}
	return time.Time{}
}

// hasDiscardEnded takes the time from the last two backups of one other volume, so that a single wrong time ends nothing.
func (c *Catalog) hasDiscardEnded(s Series) bool {
	at := c.DiscardedAt(s[0].UUID)
	if at.IsZero() || len(c.series[s[0].UUID].byInstallation()) != 1 {
		return false
	}
	isOver := func(e Entry) bool { return hasPassed(s.Newest().Policy.BackupRule().Reach(), at, e.Time) }
	for uuid, other := range c.series {
		if n := len(other); n >= 2 && c.origins[uuid] == c.origins[s[0].UUID] && isOver(other[n-1]) && isOver(other[n-2]) {
			return true
		}
	}
	return false
}

// Ended returns the UUIDs of the volumes that those with the given UUIDs have replaced, and of the discarded volumes of
// their installation. Nothing else applies the retention to those, because they get no further backups.
func (c *Catalog) Ended(present []string) (uuids []string) {
	isPresent, isOwn := setOf(present), map[*origin]bool{}
	for _, uuid := range present {
		isOwn[c.origins[uuid]] = true
	}
	for _, uuid := range slices.Sorted(maps.Keys(c.series)) {
		isDiscarded := isOwn[c.origins[uuid]] && !c.DiscardedAt(uuid).IsZero()
		if !isPresent[uuid] && (isPresent[c.successors[uuid]] || isDiscarded) {
			uuids = append(uuids, uuid)
		}
	}
	return uuids
}

// Discard returns the record of a discard, or false if the repository knows nothing of the volume.
func (c *Catalog) Discard(uuid string, choice record.Choice) (Chosen, bool) {
	r, b := c.LastChoice(uuid, time.Time{}), c.Current(c.Of(uuid)).Newest()
	if b.UUID != "" {
		r = Chosen{UUID: uuid, Volume: b.Volume, Name: b.Name, Owner: b.Owner, After: b.Serial, Rebind: b.Policy.Rebind, Installation: b.Installation, Host: b.Host, Parent: b.Parent}
	}
	r.Time, r.Choice = choice.Discarded, choice
	return r, r.UUID != ""
}
