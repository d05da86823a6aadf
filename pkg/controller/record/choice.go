package record

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Choice records that a claim uses a volume. It is the value of volume.PropChoice. Repositories, notes and calls have
// it too, so the only allowed change is a new optional field. docs/development/rebind.md explains who writes it.
type Choice struct {
	// Number grows each time that the volume is chosen. It is zero before the first time, and then Replaces and
	// Continues only hold what a restore has prepared.
	Number uint64 `json:"number,omitempty"`
	// Cluster is empty if the caller's cluster was unknown.
	Cluster string `json:"cluster,omitempty"`
	// IsInformed is true if a search or a user has picked this volume. It is false for a claim that has started empty
	// in a class without rebind.
	IsInformed bool `json:"informed,omitempty"`
	// Replaces has the Number that each of the claim's other volumes had when this one was chosen, by UUID.
	Replaces map[string]uint64 `json:"replaces,omitempty"`
	// Continues lists the clusters that Cluster succeeds, the most recent first.
	Continues []string `json:"continues,omitempty"`
	// Source is the restic snapshot from which the volume was restored, or empty.
	Source string `json:"source,omitempty"`
	// Obeyed has each annotation that a manifest of the claim has had, with the cluster that has first obeyed it.
	Obeyed map[string]string `json:"obeyed,omitempty"`
	// Discarded is the time at which a user has given the volume up. A claim then gets it only if a user names it.
	Discarded time.Time `json:"discarded,omitzero"`
}

// These limits keep the property below maxProperty, also within a Note.
const (
	maxReplaced  = 60
	maxContinued = 10
	// An annotation is at most as long as a volume's ID.
	maxObeyed, maxAnnotation = 4, 128
)

// Covers reports whether c knowingly replaces a volume's choice. It does not compare their clusters.
func (c Choice) Covers(uuid string, other Choice) bool {
	number, isListed := c.Replaces[uuid]
	return c.Number > 0 && isListed && number >= other.Number
}

// Lists reports whether c replaces any choice of a volume.
func (c Choice) Lists(uuid string) bool {
	_, isListed := c.Replaces[uuid]
	return isListed
}

// Replacing returns c with a further replaced volume. If the list is full, that volume stays a rival.
func (c Choice) Replacing(uuid string, number uint64) Choice {
	hasRoom := len(c.Replaces) < maxReplaced || c.Lists(uuid)
	if !volume.ValidUUID(uuid) || !hasRoom {
		return c
	}
	replaces := map[string]uint64{}
	maps.Copy(replaces, c.Replaces)
	replaces[uuid], c.Replaces = max(number, c.Replaces[uuid]), replaces
	return c
}

// Continuing returns c with further earlier clusters.
func (c Choice) Continuing(clusters ...string) Choice {
	for _, cluster := range clusters {
		isNew := cluster != "" && cluster != c.Cluster && !slices.Contains(c.Continues, cluster)
		if isNew && len(c.Continues) < maxContinued {
			c.Continues = append(slices.Clip(c.Continues), cluster)
		}
	}
	return c
}

// Obeying returns c with an annotation that a cluster has obeyed, unless an earlier cluster has done so.
func (c Choice) Obeying(annotation, cluster string) Choice {
	if c.Obeyed[annotation] != "" || len(c.Obeyed) >= maxObeyed || len(annotation) > maxAnnotation {
		return c
	}
	obeyed := map[string]string{annotation: cluster}
	maps.Copy(obeyed, c.Obeyed)
	c.Obeyed = obeyed
	return c
}

// Inheriting returns c with the volumes that another choice replaces, and with its annotations.
func (c Choice) Inheriting(other Choice) Choice {
	for _, annotation := range slices.Sorted(maps.Keys(other.Obeyed)) {
		c = c.Obeying(annotation, other.Obeyed[annotation])
	}
	for _, uuid := range slices.Sorted(maps.Keys(other.Replaces)) {
		c = c.Replacing(uuid, other.Replaces[uuid])
	}
	return c
}

// Following returns c as the next choice of the volume with a UUID, whose last one is previous. generation is that of
// the pool. It keeps the numbers of a promoted standby above those that its lost source has given out.
func (c Choice) Following(uuid string, previous Choice, generation uint64) Choice {
	c.Number = max(previous.Number, c.Replaces[uuid], generation<<32) + 1
	c.Cluster, c.Source = cmp.Or(c.Cluster, previous.Cluster), previous.Source
	earlier := slices.Concat(c.Continues, []string{previous.Cluster}, previous.Continues)
	c.Continues, c.Replaces = nil, maps.Clone(c.Replaces)
	c = c.Inheriting(previous).Continuing(earlier...)
	delete(c.Replaces, uuid)
	return c
}

// OrImplied completes the choice of a volume that has none yet, from what earlier versions have stored too.
func (c Choice) OrImplied(a Assignment) Choice {
	if c.Number == 0 {
		c.Cluster, c.IsInformed = cmp.Or(c.Cluster, a.OwnCluster()), c.IsInformed || a.Turn > 0
	}
	return c
}

// Settings returns the property that stores c, or nil if c records nothing.
func (c Choice) Settings() ([]zfs.Setting, error) {
	if c.Number == 0 && c.Source == "" && c.Cluster == "" {
		return nil, nil
	}
	s, err := jsonSetting(volume.PropChoice, c)
	return []zfs.Setting{s}, err
}

// Choice returns the stored or implied choice. An invalid property counts as missing, so it replaces nothing.
func (r *Volume) Choice() Choice {
	c, _ := readJSON[Choice](r.Dataset, volume.PropChoice)
	return c.OrImplied(r.Assignment())
}

// NeedsChoice reports whether a later claim or a restore can ask for the volume.
func (r *Volume) NeedsChoice() bool {
	return ReadOwner(r.Dataset).Claim != "" && (r.Policy.Rebind || r.Policy.Backup != "")
}

// DiscardChoice returns the choice that records a discard. It replaces no other volume. generation is that of the pool.
func (r *Volume) DiscardChoice(generation uint64, now time.Time) Choice {
	next := Choice{}.Following(r.UUID, r.Choice(), generation)
	return Choice{Number: next.Number, Cluster: next.Cluster, Source: next.Source, Discarded: now.UTC().Truncate(time.Second)}
}
