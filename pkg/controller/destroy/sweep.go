package destroy

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// CleanTombstones destroys the datasets of deleted volumes (tombstones) that the driver no
// longer needs. Other tools might have created snapshots of these datasets, so it first
// lists the snapshots of all tombstones. Unless changed is true, it skips the tombstones that
// such snapshots kept in the previous call.
func (ds *Destroyer) CleanTombstones(ctx context.Context, p *pool.Pool, changed bool) error {
	free, held := p.Index.UnusedTombstones(), ds.held[p]
	if changed {
		clear(held)
	}
	maps.DeleteFunc(free, func(key, _ string) bool { return held[key] })
	if len(free) == 0 {
		return nil
	}
	below := p.CommonAncestor(slices.Collect(maps.Values(free)))
	uses, err := ds.tombstoneSnapshots(ctx, p, below)
	if err != nil {
		return err
	}
	foreign, err := ds.foreignSnapshotFilter(ctx, p, below)
	if err != nil {
		return err
	}
	for key, dataset := range free {
		err := ds.pools.Background("destroy tombstone", p.Name, "tombstone "+key).Do(ctx, func(ctx context.Context) error {
			if err := ds.DestroyForeignSnapshots(ctx, uses[dataset], foreign); err != nil {
				return err
			}
			ds.DestroyUnusedTombstones(ctx, p, key)
			return nil
		})
		held[key] = errors.Is(err, errHeld)
		if !held[key] && ds.logOnce.IsNewError(dataset, err) {
			ds.cfg.Log.WithError(err).WithField("dataset", dataset).Warn("cannot clean up tombstone, will retry")
		}
	}
	return nil
}

// tombstoneSnapshots lists the snapshots of tombstones, by dataset.
func (ds *Destroyer) tombstoneSnapshots(ctx context.Context, p *pool.Pool, below string) (map[string][]zfs.Dataset, error) {
	ctx, cancel := context.WithTimeout(ctx, ds.cfg.Operation)
	defer cancel()
	list, err := op.Get(ctx, ds.pools.Read("list tombstones", p.Name), func(ctx context.Context) ([]zfs.Dataset, error) {
		return ds.cfg.ZFS.SnapshotUses(ctx, below)
	})
	if err != nil {
		return nil, pool.WrapParentError(p, err, "list the snapshots of deleted volumes in pool %q", p.Name)
	}
	byDataset := map[string][]zfs.Dataset{}
	for _, d := range slices.DeleteFunc(list, record.EndsWithVolume) {
		dataset, _, _ := zfs.CutSnapshot(d.Name)
		byDataset[dataset] = append(byDataset[dataset], d)
	}
	return byDataset, nil
}

// foreignSnapshotFilter returns a function that reports whether the driver is allowed to
// destroy a snapshot of a deleted volume. This is allowed only if another tool created the
// snapshot and DeleteForeignSnapshots is set.
//
// The snapshots are read from ZFS and not from the index, because an outdated index could
// cause a CSI snapshot to be destroyed.
func (ds *Destroyer) foreignSnapshotFilter(ctx context.Context, p *pool.Pool, below string) (func(name string) bool, error) {
	if !ds.cfg.DeleteForeignSnapshots {
		return func(string) bool { return false }, nil
	}
	ctx, cancel := context.WithTimeout(ctx, ds.cfg.Operation)
	defer cancel()
	marked, err := op.Get(ctx, ds.pools.Read("list tombstones", p.Name), func(ctx context.Context) ([]zfs.Dataset, error) {
		return ds.cfg.ZFS.Snapshots(ctx, below)
	})
	if err != nil {
		return nil, pool.WrapParentError(p, err, "list the snapshots of deleted volumes in pool %q", p.Name)
	}
	ours := map[string]bool{}
	for _, d := range marked {
		ours[d.Name] = !record.IsForeignSnapshot(d)
	}
	return func(full string) bool {
		_, name, _ := zfs.CutSnapshot(full)
		return !ours[full] && !record.IsHiddenName(name)
	}, nil
}

// errHeld means that a tombstone has snapshots that must be kept.
var errHeld = errors.New("tombstone still has snapshots")

// DestroyForeignSnapshots destroys the given snapshots of a deleted volume. It destroys nothing and
// returns an error if any snapshot has a clone or a `zfs hold`, or if foreign returns false for any
// snapshot.
func (ds *Destroyer) DestroyForeignSnapshots(ctx context.Context, snapshots []zfs.Dataset, foreign func(name string) bool) error {
	for _, d := range snapshots {
		isInUse := len(d.Clones()) > 0 || d.Bytes("userrefs") > 0
		if !foreign(d.Name) || isInUse {
			return errHeld
		}
	}
	for _, d := range snapshots {
		if err := ds.cfg.ZFS.Destroy(ctx, d.Name); err != nil && !errors.Is(err, zfs.ErrNotExist) {
			return pool.WrapError(err, "destroy the foreign snapshot %s", d.Name)
		}
	}
	return nil
}
