package choose

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Chooser builds choices.
type Chooser struct {
	ZFS   pool.Datasets
	Pools *pool.Set
}

// AtPublication returns the property that a new publication must store, or nil. cluster and claim can be empty.
//
// Each first publication gets a new number, even if no rival is known. Another host's choice then no longer covers
// this one, so a claim that has returned to this volume by hand can at worst wait.
func (c Chooser) AtPublication(ctx context.Context, p *pool.Pool, r *record.Volume, cluster, claim string) ([]zfs.Setting, error) {
	isInUse, isForAnotherClaim := len(r.Publications) > 0, claim != "" && claim != record.ReadOwner(r.Dataset).String()
	if isInUse || isForAnotherClaim || !r.NeedsChoice() {
		return nil, nil
	}
	// Without the claim, a user may only be reading a file from a replaced volume, so that volume replaces nothing new.
	if previous := r.Choice(); claim == "" && previous.Number > 0 {
		return record.Choice{Cluster: cluster, IsInformed: previous.IsInformed}.Following(r.UUID, previous, p.ImportState().Role.Generation).Settings()
	}
	return c.next(ctx, p, r, cluster).Settings()
}

// Upgrade records the volumes that an earlier version has given to a claim in place of another volume.
func (c Chooser) Upgrade(ctx context.Context, p *pool.Pool, listed []*record.Volume) {
	for _, v := range listed {
		if !lacksChoice(p, v) {
			continue
		}
		err := c.Pools.Change(op.Spec{What: "record choice", Background: true}, v.ID).Do(ctx, func(ctx context.Context) error {
			_, r, err := c.Pools.Load(ctx, v.ID, pool.AllowLocked)
			if err != nil || !lacksChoice(p, r) {
				return fault.IgnoreNotFound(err)
			}
			list, err := c.upgraded(ctx, p, r).Settings()
			if err != nil {
				return err
			}
			return c.ZFS.SetAll(ctx, r.Dataset.Name, list)
		})
		if err != nil {
			c.Pools.Log(v.ID).WithError(err).Warn("cannot record the claim's choice of volume, will retry")
		}
	}
}

// lacksChoice requires proof that the claim still uses the volume: a node has it, or a rebind has restored it and the
// pool has no other. Any further volume gets its record at its next publication.
func lacksChoice(p *pool.Pool, r *record.Volume) bool {
	isPublished := len(r.Publications) > 0
	if _, hasOrigin := r.Dataset.Own(volume.PropRestored); !isPublished && !hasOrigin { // an idle pass parses nothing for most volumes
		return false
	}
	restored := record.ReadRestored(r.Dataset)
	isRebound := restored.Backup != "" && r.Assignment().Turn > 0
	if r.Err != nil {
		return false
	}
	if wasUsed := isPublished || isRebound; !wasUsed {
		return false
	}
	if !r.NeedsChoice() || r.Choice().Number > 0 {
		return false
	}
	datasets, _ := p.Index.DatasetsOf(p.Name, record.ReadOwner(r.Dataset)) // without an index, the next reconcile decides
	if !isPublished {
		return len(datasets) == 1
	}
	return len(datasets) > 1 || len(restored.Predecessors) > 0
}

// upgraded lets an unpublished volume replace only its predecessors, because the claim may have had others since.
func (c Chooser) upgraded(ctx context.Context, p *pool.Pool, r *record.Volume) record.Choice {
	if len(r.Publications) > 0 {
		return c.next(ctx, p, r, "")
	}
	return withPredecessors(r.Choice(), r).Following(r.UUID, r.Choice(), p.ImportState().Role.Generation)
}

// withPredecessors completes a volume's first choice. A restored volume has the cluster of its backup.
func withPredecessors(first record.Choice, r *record.Volume) record.Choice {
	first = first.Continuing(r.Assignment().Cluster, r.Assignment().First)
	for _, uuid := range record.ReadRestored(r.Dataset).Predecessors {
		first = first.Replacing(uuid, 0)
	}
	return first
}

func (c Chooser) next(ctx context.Context, p *pool.Pool, r *record.Volume, cluster string) record.Choice {
	previous, predecessors := r.Choice(), record.ReadRestored(r.Dataset).Predecessors
	next := record.Choice{Cluster: cmp.Or(cluster, previous.Cluster), IsInformed: previous.IsInformed || len(predecessors) > 0}
	rivals, err := c.idleRivals(ctx, r, next.Cluster, previous.Number == 0 && next.IsInformed)
	if err != nil {
		c.Pools.Log(r.ID).WithError(err).Warn("cannot read the claim's other volumes, so a later claim may have to wait")
	}
	for _, rival := range rivals {
		hasUserGoneBack := rival.Lists(r.UUID)
		next.IsInformed = next.IsInformed || hasUserGoneBack
	}
	for uuid, rival := range rivals {
		if next.IsInformed {
			next = next.Replacing(uuid, rival.Number)
		}
	}
	if previous.Number == 0 {
		next = withPredecessors(next, r)
	}
	return next.Following(r.UUID, previous, p.ImportState().Role.Generation)
}

// idleRivals returns the choices of the claim's other volumes on this host by UUID. It omits those of other clusters.
// withLost adds the volumes that have left the trash, which takes a further read.
func (c Chooser) idleRivals(ctx context.Context, r *record.Volume, cluster string, withLost bool) (map[string]record.Choice, error) {
	rivals, owner := map[string]record.Choice{}, record.ReadOwner(r.Dataset)
	add := func(uuid string, a record.Assignment, choice record.Choice) {
		isClusterUnknown := cluster == "" || choice.Cluster == ""
		isOurs := isClusterUnknown || choice.Cluster == cluster || a.OwnCluster() == cluster
		if isOurs && uuid != r.UUID {
			rivals[uuid] = choice
		}
	}
	var failures error
	for _, p := range c.Pools.All() {
		if p.Err() != nil {
			continue
		}
		datasets, err := p.Index.DatasetsOf(p.Name, owner)
		failures = errors.Join(failures, err)
		delete(datasets, r.Dataset.Name)
		for name := range datasets {
			d, err := c.lookUp(ctx, name)
			failures = errors.Join(failures, err)
			id, _ := p.VolumeOf(name)
			if other, isVolume := record.Read(id, d); isVolume && isIdle(other) && record.ReadOwner(d).HasClaimOf(owner) {
				add(other.UUID, other.Assignment(), other.Choice())
			}
		}
		if !withLost {
			continue
		}
		incoming, err := c.lookUp(ctx, p.Dataset(record.IncomingDir))
		failures = errors.Join(failures, err)
		for _, kind := range []record.Place{record.Evicted, record.Expired} {
			for uuid, note := range record.ReadNotes(incoming, kind) {
				if note.Owner.HasClaimOf(owner) {
					add(uuid, note.Assignment, note.Choice.OrImplied(note.Assignment))
				}
			}
		}
	}
	return rivals, failures
}

// isIdle is false for a volume that a node uses, and for a copy that has never been a candidate. The next claim's warning
// names that copy.
func isIdle(r *record.Volume) bool {
	use := r.Use(time.Now())
	return len(r.Publications) == 0 && (!use.IsUnused || use.IsImported)
}

// lookUp returns the zero value for a missing dataset.
func (c Chooser) lookUp(ctx context.Context, name string) (zfs.Dataset, error) {
	d, err := c.ZFS.Lookup(ctx, name)
	if errors.Is(err, zfs.ErrNotExist) {
		return zfs.Dataset{}, nil
	}
	return d, err
}
