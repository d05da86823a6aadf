package catalog

import (
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/lineage"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Selection names volumes in a command. The zero value selects all of them.
type Selection struct {
	// Names has claims, PersistentVolumes, IDs or UUIDs.
	Names     []string `json:"names,omitempty"`
	Namespace string   `json:"namespace,omitempty"`
	// Installation is a result of Catalog.InstallationOf, or AllInstallations. If it is empty, the reader's is meant.
	Installation string `json:"installation,omitempty"`
	// ExceptPools omits the volumes of these pools. A router names the pools of a host that are not its own.
	ExceptPools []string `json:"exceptPools,omitempty"`
	// OnlyPools omits the volumes of all other pools, unless it is empty.
	OnlyPools []string `json:"onlyPools,omitempty"`
	// IsConfined omits all backups that may be another installation's, even if a UUID or Installation names them.
	IsConfined bool `json:"confined,omitempty"`
	// WithFormer also selects the volumes that exchanges have taken from the selected ones, whatever claim they had.
	WithFormer bool `json:"withFormer,omitempty"`
}

// Parts returns one selection for each name.
func (s Selection) Parts() (parts []Selection) {
	for name := range slices.Chunk(s.Names, 1) {
		part := s
		part.Names = name
		parts = append(parts, part)
	}
	if parts == nil {
		return []Selection{s}
	}
	return parts
}

// Matches reports whether a volume is selected. Within a namespace, the name of a claim is enough.
func (s Selection) Matches(id, uuid string, o volume.Owner) bool {
	pool, _, _ := strings.Cut(id, "/")
	isInOtherPool := len(s.OnlyPools) > 0 && !slices.Contains(s.OnlyPools, pool)
	if slices.Contains(s.ExceptPools, pool) || isInOtherPool {
		return false
	}
	if isInOtherNamespace := s.Namespace != "" && s.Namespace != o.Namespace; isInOtherNamespace {
		return false
	}
	isNamed := func(name string) bool {
		isClaimName := s.Namespace != "" && name == o.Claim
		return record.RefersTo(name, id, uuid, "", o) || isClaimName
	}
	return len(s.Names) == 0 || slices.ContainsFunc(s.Names, isNamed)
}

func (s Selection) namesUUID(of Series) bool {
	return slices.ContainsFunc(s.Names, func(name string) bool { return input.Word(name) == of[0].UUID })
}

func (s Selection) String() string {
	switch {
	case len(s.Names) > 0:
		return volume.Printable(strings.Join(s.Names, ", "))
	case s.Namespace != "":
		return "namespace " + volume.Printable(s.Namespace)
	}
	return "any volume"
}

// Select returns the backups of the selected volumes. It omits those that are known to be another installation's,
// unless the selection names them.
func (v View) Select(sel Selection) []Series {
	all, former := v.All(), sel
	for _, s := range all {
		if sel.WithFormer && len(sel.Names) > 0 && v.isSelected(sel, s) {
			for _, r := range s.Newest().Retired {
				last := v.series[r.UUID].Newest()
				if servesOtherClaim := last.Time.After(r.At) && !last.Owner.HasClaimOf(s.Newest().Owner); !servesOtherClaim {
					former.Names = append(slices.Clip(former.Names), r.UUID)
				}
			}
		}
	}
	return slices.DeleteFunc(all, func(s Series) bool { return !v.isSelected(former, s) })
}

// Restorable is like Select, but only a name selects a discarded volume. A UUID also selects the backup from which that
// volume was made, if it has none of its own.
func (v View) Restorable(sel Selection) []Series {
	list := slices.DeleteFunc(v.Select(sel), func(s Series) bool { return len(sel.Names) == 0 && !v.DiscardedAt(s[0].UUID).IsZero() })
	for _, name := range sel.Names {
		r := v.LastChoice(input.Word(name), time.Time{})
		borrowed := v.Borrowed(r)
		isCopyWithoutBackup := r.Source != "" && len(v.series[r.UUID]) == 0
		if isCopyWithoutBackup && len(borrowed) > 0 && v.isSelected(sel, borrowed) {
			list = append(list, borrowed)
		}
	}
	return list
}

func (v View) isSelected(sel Selection, s Series) bool {
	b := s.Newest()
	if !sel.Matches(b.Volume, b.UUID, b.Owner) {
		return false
	}
	if sel.IsConfined && v.Standing(s).IsUncertain() {
		return false
	}
	if v.IsNamed(sel, s) {
		return true
	}
	return sel.Installation == "" && v.Standing(s) != reassign.Foreign
}

// Choose finds the volume that had a claim's data at a time, and returns its backups up to that time. rivals has
// the backups of each volume that has belonged to the claim.
func (v View) Choose(sel Selection, rivals []Series, at time.Time) (Series, error) {
	list, err := v.candidatesAt(sel, rivals, at)
	if err != nil {
		return nil, err
	}
	d := lineage.Decide(list, "")
	last, label := d.Last, rivals[0].Newest().Label()
	if len(last) == 0 { // a restore harms nothing, so it may repeat an unused copy
		last = d.LostTo(lineage.UnusedCopy)
	}
	if len(last) > 1 {
		return nil, ambiguousError(rivals[0], last)
	}
	if len(last) == 1 && !lineage.HasData(last[0]) {
		return nil, fault.New(fault.NotFound, "the last volume of %s has no backup: it is %s; for older data, name one of %s", label, lineage.Describe(last[0]), list.Only(lineage.HasData))
	}
	var s Series
	if len(last) == 1 {
		s = v.seriesOf(last[0].UUID, rivals, at)
	}
	if err := checkClock(rivals, s.Newest().Time, at); err != nil {
		return nil, err
	}
	if discarded := d.LostTo(lineage.Discarded); len(last) == 0 && len(discarded) > 0 {
		return nil, fault.New(fault.NotFound, "%s only has the backups of a discarded copy: to restore that copy, name its UUID %s", label, discarded[0].UUID)
	}
	if len(s.Undamaged()) == 0 && v.Data[s.Newest().Data] != nil {
		return nil, fault.New(fault.NotFound, "%s has no sound backup for that time: to get what is left of a damaged one, run `tarn backup restore %s --salvage`", label, s[0].UUID)
	}
	if len(s.Undamaged()) == 0 {
		return nil, fault.New(fault.NotFound, "%s has no sound backup for that time: see `tarn backup list`", label)
	}
	// Without clusters and names, nothing distinguishes another installation from another host of this one.
	mayBeNeighbor := v.origins[s[0].UUID].isAnonymous() && !v.reader.hasCluster()
	if last[0].Backup.Standing.IsUncertain() && !v.IsNamed(sel, s) && !mayBeNeighbor {
		return nil, v.InstallationError([]Series{s})
	}
	return s, nil
}

// checkClock refuses to pass over a backup whose time fits better than the chosen one, but which Series.Until doubts.
func checkClock(rivals []Series, chosen, at time.Time) error {
	for _, s := range rivals {
		credible := s.Until(at).Newest().Time
		for _, e := range slices.Backward(s) {
			if e.Time.After(chosen) && e.Time.After(credible) && e.Time.Before(at) {
				return fault.New(fault.Precondition, "the host's clock has jumped, so the backup of %s from %s may have later data: pass --at with the exact time of a backup from `tarn backup list`",
					e.Label(), lineage.Stamp(e.Time))
			}
		}
	}
	return nil
}

// candidatesAt describes the selected volumes of a claim as they were at a time.
func (v View) candidatesAt(sel Selection, rivals []Series, at time.Time) (list lineage.Volumes, _ error) {
	for _, s := range rivals {
		if len(s.Until(at)) == 0 {
			continue
		}
		// Two series with one UUID come from two installations, and have different data. lineage.Decide would treat them
		// as one volume, so the user must choose.
		if slices.ContainsFunc(list, func(other reassign.Candidate) bool { return other.UUID == s[0].UUID }) {
			return nil, v.InstallationError(rivals)
		}
		list = append(list, v.asSelected(sel, s, v.Candidate(s, at)))
	}
	for _, c := range v.Unsaved(rivals[0].Newest().Owner, at) {
		if s := (Series{{Backup: v.LastChoice(c.UUID, at).asBackup()}}); v.isSelected(sel, s) {
			list = append(list, v.asSelected(sel, s, c))
		}
	}
	return list, nil
}

// asSelected lets the installation that a user has named count as the reader's, and a named volume as not discarded.
// Other discarded volumes stay excluded, even if --at is before their discard.
func (v View) asSelected(sel Selection, s Series, c reassign.Candidate) reassign.Candidate {
	if c.Choice.Discarded = v.DiscardedAt(c.UUID); sel.namesUUID(s) {
		c.Choice.Discarded = time.Time{}
	}
	switch {
	case sel.Installation != AllInstallations && v.IsNamed(sel, s):
		c.Backup.Standing = reassign.Own
	case c.Backup.Standing == reassign.Foreign:
		c.Backup.Standing = reassign.Doubtful
	}
	return c
}

func (v View) seriesOf(uuid string, rivals []Series, at time.Time) Series {
	for _, s := range rivals {
		if s[0].UUID == uuid && len(s.Until(at)) > 0 {
			return v.Current(s).Until(at)
		}
	}
	return v.Borrowed(v.LastChoice(uuid, at))
}

// AmbiguousError returns the error for a name that several volumes have had.
func (v View) AmbiguousError(rivals []Series) error {
	return ambiguousError(rivals[0], v.candidates(rivals))
}

func ambiguousError(claim Series, list lineage.Volumes) error {
	return fault.New(fault.Invalid, "several volumes have backups as %s: name one of %s", claim.Newest().Label(), list)
}

// InstallationError returns the error for backups that may be those of another installation.
func (v View) InstallationError(list []Series) error {
	const shown = 3
	return fault.New(fault.Precondition, "the backups of %s may belong to another installation: if they are meant, pass --installation with the value from %s",
		list[0].Newest().Label(), v.candidates(list[:min(len(list), shown)]))
}

func (v View) candidates(list []Series) (all lineage.Volumes) {
	for _, s := range list {
		all = append(all, v.Candidate(s, time.Time{}))
	}
	return all
}

// ByClaim groups the result of Select for Choose.
func ByClaim(list []Series) (groups [][]Series) {
	for i, s := range list {
		if i == 0 || s.Newest().Label() != list[i-1].Newest().Label() {
			groups = append(groups, nil)
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], s)
	}
	return groups
}
