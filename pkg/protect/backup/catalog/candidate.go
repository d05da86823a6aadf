package catalog

import (
	"cmp"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Candidate describes a volume by its backups up to a time, which must exist. The zero time includes all.
func (v View) Candidate(all Series, at time.Time) reassign.Candidate {
	s := v.Current(all).Until(at)
	newest, usable := s.Newest(), s.Undamaged()
	c := reassign.Candidate{
		Place: record.InBackup, Volume: newest.Volume, UUID: newest.UUID, Owner: newest.Owner, Assignment: record.Assignment{Cluster: newest.Cluster, First: newest.Assignment.First},
		HasRebind: newest.Policy.Rebind, SizeBytes: newest.SizeBytes, Time: cmp.Or(usable.Newest().Time, newest.Time), Since: s[0].Time,
		Restored: record.Restored{Predecessors: newest.Predecessors, Use: newest.Use},
		Backup: reassign.Backup{
			Standing: v.Standing(all), Installation: v.InstallationOf(all), Host: newest.Host,
			Changed: usable.changed(), IsDamaged: len(usable) == 0, Data: usable.Newest().Data, Suspicion: usable.Newest().Suspicion(),
		},
	}
	c.Backup.IsNamed = v.Installation != "" && c.Backup.Installation == v.Installation
	c.Choice = v.LastChoice(c.UUID, at).Choice.OrImplied(newest.assignment())
	if c.Choice.Number == 0 && !v.origins[c.UUID].clusters[c.Choice.Cluster] { // a copy of version 0.4.0 has only inherited it
		c.Choice.Cluster = ""
	}
	c.Choice.Continues = v.continued(c.Choice.Cluster, c.Choice.Continues...)
	c.Restored.IsUnused = c.Restored.IsUnused && c.Choice.Number == 0
	if t := newest.Assignment; t.OwnCluster() != t.Cluster {
		c.Assignment = t
	}
	if newest.Damaged {
		c.Backup.Skipped = newest.Time
	}
	if err := usable.Newest().CheckComplete(); err != nil {
		c.Backup.Lacks = err.Error()
	}
	return c
}

// Unsaved describes the volumes that a claim has chosen up to a time, and that have no backup from before then. A restored
// volume has the backup from which it was made, and any other is record.Lost.
func (v View) Unsaved(o volume.Owner, at time.Time) (list []reassign.Candidate) {
	for _, r := range v.ChoicesOf(o, at) {
		if len(v.series[r.UUID].Until(at)) > 0 {
			continue
		}
		if borrowed := v.Borrowed(r); len(borrowed.Until(at)) > 0 {
			list = append(list, v.Candidate(borrowed, at))
			continue
		}
		b := r.asBackup()
		b.Time = r.Time
		c := v.Candidate(Series{{Backup: b}}, at)
		c.Place, c.HasRebind = record.Lost, r.Rebind
		list = append(list, c)
	}
	return list
}

// unconfirmed describes the volumes of a claim that have data, but no receipt.
func (v View) unconfirmed(claim string) (list []reassign.Candidate) {
	for _, tags := range v.Data {
		uuid, serial := originOf(tags)
		if tagValue(tags, claimTag) == claim && len(v.series[uuid]) == 0 && !v.isForeignData(tags) {
			list = append(list, reassign.Candidate{Place: record.InBackup, UUID: uuid, Time: time.UnixMilli(serial), Backup: reassign.Backup{Standing: reassign.Unconfirmed}})
		}
	}
	slices.SortFunc(list, func(a, b reassign.Candidate) int { return cmp.Or(cmp.Compare(a.UUID, b.UUID), b.Time.Compare(a.Time)) })
	return slices.CompactFunc(list, func(a, b reassign.Candidate) bool { return a.UUID == b.UUID })
}

// OfClaim describes the volumes that have had a claim, in all installations.
func (v View) OfClaim(o volume.Owner) (list []reassign.Candidate) {
	namespace := slices.DeleteFunc(v.All(), func(s Series) bool { return s.Newest().Owner.Namespace != o.Namespace })
	for _, s := range namespace {
		if !s.Newest().Owner.HasClaimOf(o) {
			continue
		}
		c := v.Candidate(s, time.Time{})
		for _, other := range namespace {
			// Ahead shows that another claim of the namespace has a newer backup, so their data may not match. A
			// volume whose backups only began after this one's ended, such as a freshly restored one, does not count.
			isNeighbor := !other.Newest().Owner.HasClaimOf(o) && v.origins[other[0].UUID] == v.origins[s[0].UUID] && !other[0].Time.After(s.Newest().Time)
			if t := other.Undamaged().Newest().Time; isNeighbor && t.After(c.Time) && t.After(c.Backup.Ahead) {
				c.Backup.Ahead = t
			}
		}
		list = append(list, c)
	}
	return append(list, v.unconfirmed(o.String())...)
}

// Prepare returns the choice that a user makes by using a copy of a backup for a claim. It replaces the volumes that the
// claim has had so far, and continues the backup's cluster.
func (v View) Prepare(b Backup, o volume.Owner) (choice record.Choice) {
	for _, c := range slices.Concat(v.OfClaim(o), v.Unsaved(o, time.Time{})) {
		if c.Backup.Standing != reassign.Foreign && c.Backup.Standing != reassign.Unconfirmed {
			choice = choice.Replacing(c.UUID, c.Choice.Number)
		}
	}
	source := v.LastChoice(b.UUID, time.Time{})
	cluster := cmp.Or(source.Cluster, b.Cluster)
	return choice.Continuing(cluster).Continuing(v.continued(cluster, source.Continues...)...)
}

// Find returns the backups of a Candidate.
func (c *Catalog) Find(uuid, installation string) Series {
	parts := c.series[uuid].byInstallation()
	for _, s := range parts {
		if len(parts) == 1 || c.InstallationOf(s) == installation {
			return s
		}
	}
	if r := c.LastChoice(uuid, time.Time{}); len(parts) == 0 && r.Source != "" {
		return c.Borrowed(r)
	}
	return c.Of(uuid)
}
