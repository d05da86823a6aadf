package trash

import (
	"context"
	"errors"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// measureTrash reads a pool's tombstones from ZFS, and caches the space that the trash can free.
// It also returns all volumes in the trash.
func (b *Bin) measureTrash(ctx context.Context, p *pool.Pool) (trashGraph, []trashed, error) {
	if !HasVolumes(p) {
		return trashGraph{}, nil, nil
	}
	tombstones := p.Index.ListTombstones()
	below := p.CommonAncestor(datasetNames(tombstones))
	if hasLiveOrigin(tombstones) {
		below = p.Parent
	}
	found, err := b.readDescendants(ctx, p, below)
	if err != nil {
		return trashGraph{}, nil, err
	}
	list := b.trashEntries(tombstones, found)
	g := newTrashGraph(tombstones, list, found, b.cfg.DeleteForeignSnapshots)
	b.trashes[p].setSizes(list, g)
	return g, list, nil
}

// hasLiveOrigin reports whether one of the tombstones is a linked clone of a live volume.
func hasLiveOrigin(tombstones []*record.Volume) bool {
	deleted := map[string]bool{}
	for _, r := range tombstones {
		deleted[r.UUID] = true
	}
	return slices.ContainsFunc(tombstones, func(r *record.Volume) bool { return r.Source.Origin != "" && !deleted[r.Source.Origin] })
}

// Freeable implements room.Trash.
func (b *Bin) Freeable(ctx context.Context, p *pool.Pool) (int64, error) {
	g, _, err := b.measureTrash(ctx, p)
	return g.gain(g.trash), err
}

// Evict implements room.Trash. The caller must not hold the lock of a trash.
func (b *Bin) Evict(ctx context.Context, p *pool.Pool, shortfall func(context.Context) (int64, error)) (bool, error) {
	return op.Get(ctx, b.lockTrash(p), func(ctx context.Context) (bool, error) {
		bytes, err := shortfall(ctx)
		if err != nil {
			return false, err
		}
		var g trashGraph
		if bytes > 0 {
			if g, _, err = b.measureTrash(ctx, p); err != nil {
				return false, err
			}
		}
		fits, err := b.evict(ctx, p, g, bytes)
		if !fits {
			return false, err
		}
		b.logTrashError(p, err)
		return true, nil
	})
}

// evict frees the given number of bytes, and reports whether it did. It destroys nothing if even
// an empty trash would not free them. If a volume cannot be destroyed, evict plans again without
// that volume. The caller must have read g while holding the lock of the trash.
func (b *Bin) evict(ctx context.Context, p *pool.Pool, g trashGraph, bytes int64) (bool, error) {
	var failures error
	for bytes > 0 {
		steps := g.plan(bytes)
		if len(steps) == 0 {
			return false, failures
		}
		for _, step := range steps {
			name := step.record.Dataset.Name
			if err := b.destroyEvicted(ctx, p, step.tombstoneNode); err != nil {
				failures = errors.Join(failures, pool.WrapError(err, "evict %s", name))
				g.keep(name)
				break
			}
			bytes -= step.freedBytes
			g.remove(name)
		}
	}
	return true, failures
}

// destroyEvicted destroys a tombstone whose clones are gone.
func (b *Bin) destroyEvicted(ctx context.Context, p *pool.Pool, n *tombstoneNode) error {
	if err := endReads(ctx, p, n.record); err != nil {
		return err
	}
	if n.entry != nil {
		if err := b.note(ctx, p, n.entry.record, record.Evicted); err != nil {
			return err
		}
	}
	for _, snapshot := range n.snapshots {
		if endsWithClones(snapshot) {
			continue
		}
		if err := b.cfg.ZFS.Destroy(ctx, snapshot.Name); err != nil && !errors.Is(err, zfs.ErrNotExist) {
			return err
		}
	}
	if err := b.destroyer.Destroy(ctx, n.record); err != nil && !errors.Is(err, zfs.ErrNotExist) {
		return err
	}
	p.Index.RemoveTombstone(n.record.IndexKey())
	if n.entry != nil {
		b.reportEviction(p, *n.entry)
	}
	return nil
}
