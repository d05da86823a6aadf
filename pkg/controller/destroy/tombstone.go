package destroy

import (
	"context"
	"errors"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// MoveToTombstones moves a deleted volume into TombstoneDir. It is used if the volume still
// has snapshots or clones. The volume's name can then be reused, and the IDs of its
// snapshots remain valid.
func (ds *Destroyer) MoveToTombstones(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	if err := ds.renewTakenUUID(ctx, p, r); err != nil {
		return err
	}
	from, to := r.Dataset.Name, p.Tombstone(r)
	if canmount, _ := r.Dataset.Value("canmount"); canmount == "on" && !p.CanMove(r.Dataset) {
		// This tombstone still inherits a mount point, so `zfs mount -a` would mount it.
		if err := ds.cfg.ZFS.Set(ctx, from, zfs.Setting{Name: "canmount", Value: "noauto"}); err != nil {
			return pool.WrapError(err, "delete volume %s", r.ID)
		}
	}
	err := ds.cfg.ZFS.Rename(ctx, from, to)
	if errors.Is(err, zfs.ErrNoParent) {
		if err := ds.pools.CreateContainer(ctx, p.Dataset(record.TombstoneDir)); err != nil {
			return err
		}
		err = ds.cfg.ZFS.Rename(ctx, from, to)
	}
	if err != nil && (errors.Is(err, zfs.ErrExists) || !ds.pools.DatasetExists(ctx, to)) {
		if errors.Is(err, zfs.ErrNoSpace) {
			err = fmt.Errorf("%w: ZFS cannot rename datasets while the quota of %s or an ancestor is exceeded: raise the quota, or delete snapshots first", err, p.Parent)
		}
		return pool.WrapError(err, "move volume %s to the .tombstones dataset to preserve its snapshots or clones", r.ID)
	}
	moved := *r
	moved.Dataset.Name = to
	p.Index.AddTombstone(from, &moved)
	return nil
}

// renewTakenUUID gives a deleted volume a new UUID if a tombstone has the same one. That happens
// with a replica and its original. The UUID is part of a tombstone's name and its key in the index.
func (ds *Destroyer) renewTakenUUID(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	if !volume.ValidUUID(r.UUID) || p.Index.CurrentDataset(r.UUID, "") == "" {
		return nil
	}
	uuid := volume.NewUUID()
	if err := ds.cfg.ZFS.Set(ctx, r.Dataset.Name, record.UUIDSetting(uuid)); err != nil {
		return pool.WrapError(err, "delete volume %s", r.ID)
	}
	r.UUID = uuid
	return nil
}

// DestroyUnusedTombstones destroys the tombstone with the given index key, provided that
// nothing depends on it. If that tombstone was a clone of another tombstone, the step is
// repeated for the origin.
//
// Datasets are never destroyed recursively. This protects snapshots that the index does not
// know, such as those of other tools. Failures are logged, and the next reconcile retries.
func (ds *Destroyer) DestroyUnusedTombstones(ctx context.Context, p *pool.Pool, key string) {
	for key != "" {
		r, free := p.Index.UnusedTombstone(key)
		if !free {
			return
		}
		err := ds.Destroy(ctx, r)
		switch {
		case errors.Is(err, zfs.ErrDependents):
			return
		case err != nil && !errors.Is(err, zfs.ErrNotExist):
			ds.pools.Log(r.ID).WithError(err).WithField("dataset", r.Dataset.Name).Warn("cannot destroy tombstone, will retry")
			return
		}
		key = p.Index.RemoveTombstone(key)
	}
}
