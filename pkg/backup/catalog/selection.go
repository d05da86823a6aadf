package catalog

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Selection names volumes in a command. The zero value selects all of them.
type Selection struct {
	// Names has claims, PersistentVolumes, IDs or UUIDs.
	Names     []string `json:"names,omitempty"`
	Namespace string   `json:"namespace,omitempty"`
}

// Parts returns one selection for each name.
func (s Selection) Parts() (parts []Selection) {
	for name := range slices.Chunk(s.Names, 1) {
		parts = append(parts, Selection{name, s.Namespace})
	}
	if parts == nil {
		return []Selection{s}
	}
	return parts
}

// Matches reports whether a volume is selected. Within a namespace, the name of a claim is enough.
func (s Selection) Matches(id, uuid string, o volume.Owner) bool {
	isNamed := func(name string) bool {
		return record.RefersTo(name, id, uuid, "", o) || s.Namespace != "" && name == o.Claim
	}
	return (s.Namespace == "" || s.Namespace == o.Namespace) && (len(s.Names) == 0 || slices.ContainsFunc(s.Names, isNamed))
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

// Select returns the backups of the selected volumes.
func (c *Catalog) Select(s Selection) []Series {
	return slices.DeleteFunc(c.All(), func(series Series) bool {
		b := series.Newest()
		return !s.Matches(b.Volume, b.UUID, b.Owner)
	})
}

// Choice is the backup from which a claim gets its data back.
type Choice struct {
	Backup
	// Skipped is the time of a newer, damaged backup, or zero.
	Skipped time.Time
}

// Choose returns the newest sound backup up to a time, among those of the volumes that had the same claim.
// A restored volume replaces its predecessors, unless their backups have continued. Any other choice would be a guess.
func Choose(rivals []Series, at time.Time) (Choice, error) {
	var candidates []Series
	for _, s := range rivals {
		replaces := func(other Series) bool {
			other = other.Until(at)
			return slices.Contains(other.Newest().Predecessors, s[0].UUID) && !other[0].Time.Before(s.Until(at).Newest().Time)
		}
		if len(s.Until(at)) > 0 && !slices.ContainsFunc(rivals, replaces) {
			candidates = append(candidates, s.Until(at))
		}
	}
	if len(candidates) > 1 {
		return Choice{}, AmbiguousError(candidates)
	}
	if len(candidates) == 0 || len(candidates[0].Sound()) == 0 {
		return Choice{}, fault.New(fault.NotFound, "%s has no sound backup for that time: see `tarn backup list`", rivals[0].Newest().Label())
	}
	choice := Choice{Backup: candidates[0].Sound().Newest().Backup}
	if newest := candidates[0].Newest(); newest.Damaged {
		choice.Skipped = newest.Time
	}
	return choice, nil
}

// AmbiguousError returns the error for a name that several volumes have had.
func AmbiguousError(rivals []Series) error {
	var list []string
	for _, s := range rivals {
		b := s.Newest()
		list = append(list, fmt.Sprintf("%s (%s, backups from %s to %s)", b.UUID, b.Volume, s[0].Time.Format(time.RFC3339), b.Time.Format(time.RFC3339)))
	}
	return fault.New(fault.Invalid, "several volumes have backups as %s: name one of %s", rivals[0].Newest().Label(), strings.Join(list, " and "))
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
