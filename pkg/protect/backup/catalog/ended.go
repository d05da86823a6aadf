package catalog

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/retention"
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
	keepsLast := !present.showsPassing(newest.Policy.BackupRule().Reach(), former.notBefore(replacedAt))
	return slices.DeleteFunc(all.Expired(), func(e Entry) bool {
		isLast := e.ID() == former.Newest().ID() || e.ID() == former.Sound().Newest().ID()
		return e.UUID != former[0].UUID || isLast && keepsLast
	})
}

// notBefore corrects the time of a volume's end, which a clock that was behind can have put before its backups.
func (s Series) notBefore(end time.Time) time.Time {
	for _, e := range s {
		if e.Time.After(end) {
			end = e.Time
		}
	}
	return end
}

// showsPassing reports whether a volume's backups prove that a span has passed since a time. Its last two must be that
// late, and its own schedule must have filled up since, so that a jump of the clock proves nothing. A zero span never passes.
func (s Series) showsPassing(span time.Duration, since time.Time) bool {
	var times []time.Time
	for _, e := range s.Sound() {
		times = append(times, e.Time)
	}
	n := len(times)
	isLate := span > 0 && n >= 2 && times[n-1].Sub(since) >= span && times[n-2].Sub(since) >= span
	return isLate && s.Newest().Policy.BackupRule().IsFilledSince(since, times)
}

// DiscardedAt returns the time at which a user has discarded a volume, or zero if it has been used since.
func (c *Catalog) DiscardedAt(uuid string) time.Time {
	if r := c.LastChoice(uuid, time.Time{}); c.series[uuid].Newest().Serial <= r.After {
		return r.Discarded
	}
	return time.Time{}
}

// hasDiscardEnded takes the time from the backups of any other volume of the installation.
func (c *Catalog) hasDiscardEnded(s Series) bool {
	at := c.DiscardedAt(s[0].UUID)
	if at.IsZero() || len(c.series[s[0].UUID].byInstallation()) != 1 {
		return false
	}
	for uuid, other := range c.series {
		if c.origins[uuid] == c.origins[s[0].UUID] && other.showsPassing(s.Newest().Policy.BackupRule().Reach(), s.notBefore(at)) {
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

// LostWith returns the backups that a volume's next backup would make expire under a new rule, but not under its present
// one. list must have the backups of that volume, and of those that it has replaced. The result is oldest first.
func LostWith(list []Entry, uuid string, rule retention.Rule, now time.Time) []Entry {
	expiredWith := func(change func(*Backup)) (expired []Entry) {
		contents, backups := Contents{Data: map[string][]string{}}, []Backup{}
		for _, e := range list {
			if backups = append(backups, e.Backup); !e.Damaged {
				contents.Data[e.Data] = e.Tags()
			}
		}
		contents.Receipts = map[string]Receipt{"": {Backups: backups}}
		next := New(contents).series[uuid].Newest().Backup
		next.Time, next.Serial = now, NextSerial(next.Serial, now)
		change(&next)
		contents.Receipts["next"] = Receipt{Backups: []Backup{next}}
		c := New(contents)
		for _, other := range append(c.Ended([]string{uuid}), uuid) {
			expired = append(expired, c.Expired(c.series[other])...)
		}
		return expired
	}
	anyway := expiredWith(func(*Backup) {})
	lost := slices.DeleteFunc(expiredWith(func(b *Backup) { b.Policy.Backups = rule }), func(e Entry) bool {
		return slices.ContainsFunc(anyway, func(other Entry) bool { return other.ID() == e.ID() })
	})
	slices.SortStableFunc(lost, func(a, b Entry) int { return a.Time.Compare(b.Time) })
	return lost
}
