// Package choices copies the choices of a host's volumes into a repository, so that they outlast the pool. It also records
// the clusters that are active at the same time as its own. It decides nothing, and no pod waits for it.
package choices

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Recorder serves one target. Its calls must not overlap.
type Recorder struct {
	Target *target.Target
	Host   string
	Now    func() time.Time
	// ParentOf returns the GUID of a pool's parent dataset.
	ParentOf func(ctx context.Context, pool string) (string, error)

	// done and revision describe the volumes and the target at the last successful Step.
	done     map[string]state
	revision int
	// serials has the newest backup of each cluster, from a time at which this host had volumes. It is nil before.
	serials map[string]int64
}

// state is what can change the record of a volume.
type state struct{ id, choice string }

// Step writes the records that the repository lacks. It starts no process unless a volume has replaced another, or has a
// new ID. volumes must include those in the trash.
func (r *Recorder) Step(ctx context.Context, volumes []*record.Volume) error {
	now := map[string]state{}
	var changed []*record.Volume
	for _, v := range volumes {
		raw, _ := v.Dataset.Own(volume.PropChoice)
		if now[v.UUID] = (state{v.ID.String(), raw}); now[v.UUID] != r.done[v.UUID] {
			changed = append(changed, v)
		}
	}
	if len(changed) == 0 && r.Target.Revision() == r.revision {
		return nil
	}
	if slices.ContainsFunc(changed, r.needsListing) {
		if _, err := r.Target.Load(ctx); err != nil {
			return err
		}
	}
	c, revision := r.Target.Cached()
	if c == nil {
		r.done = now
		return nil
	}
	if err := r.write(ctx, c, volumes); err != nil {
		return err
	}
	r.done, r.revision = now, revision
	return nil
}

// needsListing is false for a claim's first volume, and for a choice that only has a new number. The receipts that this
// process has already read are enough for those.
func (r *Recorder) needsListing(v *record.Volume) bool {
	choice, last := v.Choice(), r.done[v.UUID]
	var before record.Choice
	isKnown := json.Unmarshal([]byte(last.choice), &before) == nil
	isFirstVolume := len(choice.Replaces) == 0 && v.Assignment().From == "" && choice.Discarded.IsZero() && before.Discarded.IsZero()
	isOnlyRenumbered := isKnown && last.id == v.ID.String() && before.Number > 0 && !addsTo(choice, before)
	return choice.Number > 0 && !isFirstVolume && !isOnlyRenumbered
}

func (r *Recorder) write(ctx context.Context, c *catalog.Catalog, volumes []*record.Volume) error {
	for _, v := range volumes {
		if !needsRecord(c, v) {
			continue
		}
		chosen, err := r.describe(ctx, c, v)
		if err != nil {
			return err
		}
		// Each record has its own receipt, so that a removal needs no rewrite.
		if err := r.Target.Save(ctx, catalog.Receipt{Choices: []catalog.Chosen{chosen}}); err != nil {
			return err
		}
	}
	clusters := clustersOf(volumes)
	if rivalries := r.newRivalries(c, clusters); len(rivalries) > 0 {
		if err := r.Target.Save(ctx, catalog.Receipt{Rivalries: rivalries}); err != nil {
			return err
		}
	}
	if r.serials = nil; len(clusters) > 0 {
		r.serials = c.NewestSerials()
	}
	return nil
}

// needsRecord reports whether a restore could come to another result without the volume's present choice.
func needsRecord(c *catalog.Catalog, v *record.Volume) bool {
	choice, owner, stored := v.Choice(), record.ReadOwner(v.Dataset), c.LastChoice(v.UUID, time.Time{})
	if choice.Number <= stored.Number || !c.HasClaim(owner) {
		return false
	}
	storedID := cmp.Or(c.Current(c.Of(v.UUID)).Newest().Volume, stored.Volume, v.ID.String())
	isChosenAgain := c.IsReplaced(owner, v.UUID, stored.Choice) && !c.IsReplaced(owner, v.UUID, choice)
	return storedID != v.ID.String() || isChosenAgain || addsTo(choice, stored.Choice)
}

// addsTo reports whether a choice has facts that an earlier one of the same volume lacks.
func addsTo(choice, earlier record.Choice) bool {
	if choice.Discarded.IsZero() != earlier.Discarded.IsZero() || len(choice.Obeyed) > len(earlier.Obeyed) {
		return true
	}
	for uuid, number := range choice.Replaces {
		if !earlier.Covers(uuid, record.Choice{Number: number}) {
			return true
		}
	}
	return slices.ContainsFunc(choice.Continues, func(cluster string) bool { return !slices.Contains(earlier.Continues, cluster) })
}

func (r *Recorder) describe(ctx context.Context, c *catalog.Catalog, v *record.Volume) (catalog.Chosen, error) {
	parent, err := r.ParentOf(ctx, v.ID.Pool)
	if err != nil {
		return catalog.Chosen{}, err
	}
	chosen := catalog.Chosen{
		Time: r.Now().UTC().Truncate(time.Second), UUID: v.UUID, Volume: v.ID.String(), Owner: record.ReadOwner(v.Dataset), After: c.Of(v.UUID).Newest().Serial,
		Rebind: v.Policy.Rebind, Installation: r.Target.Installation, Host: r.Host, Parent: parent,
		Choice: v.Choice().Inheriting(c.LastChoice(v.UUID, time.Time{}).Choice),
	}
	// An earlier version has not recorded from which cluster it has restored the volume.
	if restored := record.ReadRestored(v.Dataset); restored.Backup != "" && chosen.Source == "" && len(restored.Predecessors) > 0 {
		chosen.Choice = chosen.Continuing(c.Of(restored.Predecessors[0]).Newest().Cluster)
	}
	return chosen, json.Unmarshal([]byte(v.Name), &chosen.Name)
}

// clustersOf returns the clusters that have live volumes on this host.
func clustersOf(volumes []*record.Volume) (list []string) {
	for _, v := range volumes {
		if cluster := cmp.Or(v.Assignment().OwnCluster(), v.Choice().Cluster); cluster != "" && v.Trash == nil && !slices.Contains(list, cluster) {
			list = append(list, cluster)
		}
	}
	return list
}

// newRivalries returns the clusters that claim to succeed one of this host's, or that have made a backup since the last
// Step. Both prove that the two were alive together. Another name already keeps an installation apart.
func (r *Recorder) newRivalries(c *catalog.Catalog, own []string) (list []catalog.Rivalry) {
	others := map[string]bool{}
	for _, s := range c.Successions() {
		others[s.Cluster] = others[s.Cluster] || slices.Contains(own, s.Earlier)
	}
	for cluster, serial := range c.NewestSerials() {
		others[cluster] = others[cluster] || r.serials != nil && serial > r.serials[cluster]
	}
	for _, other := range slices.Sorted(maps.Keys(others)) {
		if !others[other] || slices.Contains(own, other) || !c.IsOfInstallation(other, r.Target.Installation) {
			continue
		}
		for _, cluster := range own {
			if rivalry := (catalog.Rivalry{Witness: cluster, Other: other}); !c.HasRivalry(rivalry) {
				list = append(list, rivalry)
			}
		}
	}
	return list
}
