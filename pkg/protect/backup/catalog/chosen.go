package catalog

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Chosen is the repository's copy of a volume's choice. It has no data, so it makes no backup expire.
type Chosen struct {
	// Time is when the repository got it. Only a restore for a given time reads that.
	Time time.Time `json:"time"`
	UUID string    `json:"uuid"`
	// Volume, Name and Owner replace those of the volume's backups up to the serial After.
	Volume string       `json:"volume"`
	Name   string       `json:"name"`
	Owner  volume.Owner `json:"owner"`
	After  int64        `json:"after,omitempty"`
	Rebind bool         `json:"rebind,omitempty"`
	// Installation, Host and Parent are as in a Backup.
	Installation string `json:"installation,omitempty"`
	Host         string `json:"host,omitempty"`
	Parent       string `json:"parent,omitempty"`
	record.Choice
}

// asBackup returns the fields by which a volume gets its origin.
func (r Chosen) asBackup() Backup {
	return Backup{UUID: r.UUID, Volume: r.Volume, Owner: r.Owner, Cluster: r.Cluster, Additions: Additions{Installation: r.Installation, Host: r.Host, Parent: r.Parent}}
}

// indexChoices follows the indexing of the series.
func (c *Catalog) indexChoices(receipts []string) {
	c.choices, c.backedUp = map[string][]Chosen{}, map[string]time.Time{}
	for _, id := range receipts {
		for _, r := range c.Receipts[id].Choices {
			c.choices[r.UUID] = append(c.choices[r.UUID], r)
		}
	}
	for _, list := range c.choices {
		slices.SortStableFunc(list, func(a, b Chosen) int { return cmp.Compare(a.Number, b.Number) })
	}
	for _, s := range c.series {
		claim := s.Newest().Owner.String()
		if oldest, exists := c.backedUp[claim]; !exists || s[0].Time.Before(oldest) {
			c.backedUp[claim] = s[0].Time
		}
	}
}

// HasClaim reports whether any volume has backups as this claim. Without them, the claim's choices do not matter.
func (c *Catalog) HasClaim(o volume.Owner) bool {
	_, exists := c.backedUp[o.String()]
	return exists && o.Claim != ""
}

// LastChoice returns a volume's latest record up to a time, or the zero value. The zero time includes all.
// A record of an earlier claim of the volume does not count.
func (c *Catalog) LastChoice(uuid string, at time.Time) Chosen {
	for _, r := range slices.Backward(c.choices[uuid]) {
		newest := c.series[uuid].Newest()
		hasChangedClaim := newest.Serial > r.After && !newest.Owner.HasClaimOf(r.Owner)
		if (at.IsZero() || !r.Time.After(at)) && !hasChangedClaim {
			return r
		}
	}
	return Chosen{}
}

// ChoicesOf returns the latest record of each of a claim's volumes up to a time, if the claim has backups.
func (c *Catalog) ChoicesOf(o volume.Owner, at time.Time) (list []Chosen) {
	for _, uuid := range slices.Sorted(maps.Keys(c.choices)) {
		if r := c.LastChoice(uuid, at); r.Owner.HasClaimOf(o) && c.HasClaim(o) {
			list = append(list, r)
		}
	}
	return list
}

// Current returns a volume's backups with the ID and the claim that the volume had last, because a rebind changes the
// first and a move the second.
func (c *Catalog) Current(s Series) Series {
	if len(s) == 0 {
		return s
	}
	r := c.LastChoice(s[0].UUID, time.Time{})
	newest := c.series[s[0].UUID].Newest()
	last := s.Newest()
	isCurrent := r.Number > 0 && r.After >= newest.Serial && r.Owner.HasClaimOf(last.Owner)
	s = slices.Clone(s)
	for i, e := range s {
		if isCurrent {
			s[i].Volume, s[i].Name, s[i].Owner = r.Volume, r.Name, r.Owner
		} else if e.Owner.String() != last.Owner.String() {
			s[i].Volume, s[i].Name, s[i].Owner = last.Volume, last.Name, last.Owner
		}
	}
	return s
}

// Borrowed returns the backup from which a volume was made, as if it were the volume's own. It is empty if that
// backup is gone.
func (c *Catalog) Borrowed(r Chosen) Series {
	for _, uuid := range slices.Sorted(maps.Keys(c.series)) {
		for _, e := range c.series[uuid].Sound() {
			if e.Data != r.Source {
				continue
			}
			e.Predecessors, e.Use = append([]string{e.UUID}, e.Predecessors...), record.Use{}
			e.UUID, e.Volume, e.Name, e.Owner, e.Policy.Rebind = r.UUID, r.Volume, r.Name, r.Owner, r.Rebind
			e.Retired = nil
			e.Cluster, e.Assignment, e.Installation, e.Host, e.Parent = r.Cluster, record.Assignment{}, r.Installation, r.Host, r.Parent
			return Series{e}
		}
	}
	return nil
}

// IsLent reports whether a volume without a backup of its own was made from this one, and is still its claim's choice.
func (c *Catalog) IsLent(b Backup) bool {
	for uuid := range c.choices {
		r := c.LastChoice(uuid, time.Time{})
		if r.Source == b.Data && r.Discarded.IsZero() && len(c.series[uuid].Sound()) == 0 && !c.IsReplaced(r.Owner, uuid, r.Choice) {
			return true
		}
	}
	return false
}

// IsReplaced reports whether any record covers a choice of a claim's volume.
func (c *Catalog) IsReplaced(o volume.Owner, uuid string, choice record.Choice) bool {
	return slices.ContainsFunc(c.ChoicesOf(o, time.Time{}), func(r Chosen) bool { return r.Covers(uuid, choice) })
}

// isObsolete reports whether a later record has taken the place of r before the oldest backup of its claim.
func (c *Catalog) isObsolete(r Chosen) bool {
	oldest := c.backedUp[r.Owner.String()]
	return slices.ContainsFunc(c.ChoicesOf(r.Owner, oldest), func(later Chosen) bool {
		if later.UUID == r.UUID {
			return later.Number > r.Number
		}
		return len(c.series[r.UUID]) == 0 && later.Cluster == r.Cluster && later.Covers(r.UUID, r.Choice)
	})
}
