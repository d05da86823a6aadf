package reclaim

import (
	"context"
	"errors"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// Delete deletes a volume. It succeeds if the volume does not exist or was not created by
// this driver.
//
// A volume that has snapshots or clones cannot be destroyed yet, so it is renamed to a
// hidden dataset, called a tombstone. The volume name can then be reused, and the snapshots
// and clones remain usable. A volume with the parameter keepDeleted always becomes a tombstone,
// and so does a volume whose stored parameters are unreadable.
//
// Delete returns fault.Precondition while the volume is published or in use.
func (rc *Reclaimer) Delete(ctx context.Context, volumeID string) error {
	id, err := rc.pools.ParseVolumeID(volumeID)
	if err != nil {
		return fault.IgnoreNotFound(err)
	}
	// Cancel a copy that is still running for this volume.
	rc.pools.Find(id.Pool).Index.CancelCopy(id)
	return rc.pools.Change(op.Spec{What: "DeleteVolume"}, id).Do(ctx, func(ctx context.Context) error {
		p, r, err := rc.pools.LoadForRemoval(ctx, id)
		if fault.Kind(err) == fault.NotFound {
			return rc.DeleteCopy(ctx, id)
		}
		if err != nil {
			return err
		}
		if nodes := r.Nodes(); len(nodes) > 0 {
			return fault.New(fault.Precondition, "volume %s is published to %s: unpublish it first", id, strings.Join(nodes, ", "))
		}
		if err := rc.remove(ctx, p, r); err != nil {
			return err
		}
		return rc.DeleteCopy(ctx, id)
	})
}

// DeleteCopy removes the volume's unfinished copy, if any.
func (rc *Reclaimer) DeleteCopy(ctx context.Context, id volume.ID) error {
	p, err := rc.pools.Usable(id.Pool)
	if err != nil || !p.Index.MayHaveCopy(id) {
		return err
	}
	return p.DropIncoming(ctx, id)
}

// remove unexports, unmounts and destroys a volume. Each step is idempotent.
func (rc *Reclaimer) remove(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	if err := rc.publisher.Unexport(ctx, p, r); err != nil {
		return err
	}
	if keep, known := r.Retention(); keep > 0 || !known {
		return rc.RemoveDataset(ctx, p, r, rc.trashOrDestroy)
	}
	return rc.WithRoom(ctx, func() error { return rc.RemoveDataset(ctx, p, r, rc.DestroyOrHide) }, NeedsBytes(p, 0))
}

// RemoveDataset unmounts a volume that has no export, and passes the volume to dispose.
func (rc *Reclaimer) RemoveDataset(ctx context.Context, p *pool.Pool, r *record.Volume, dispose func(context.Context, *pool.Pool, *record.Volume) error) error {
	if r.IsEncrypted() {
		release, err := rc.keys.Lock(ctx, r.KeyLockID())
		if err != nil {
			return err
		}
		defer release()
	}
	if r.Dataset.Type() == zfs.Filesystem {
		if err := rc.pools.Unmount(ctx, r); err != nil {
			return err
		}
	}
	return dispose(ctx, p, r)
}

// DestroyOrHide destroys an unmounted volume. A volume with dependents becomes a tombstone.
func (rc *Reclaimer) DestroyOrHide(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	err := rc.Destroy(ctx, r)
	if errors.Is(err, zfs.ErrDependents) {
		return rc.moveToTombstones(ctx, p, r)
	}
	if err != nil && !errors.Is(err, zfs.ErrNotExist) {
		return pool.WrapError(err, "delete volume %s", r.ID)
	}
	rc.DestroyUnusedTombstones(ctx, p, p.Index.RemoveVolume(r))
	return nil
}

// Destroy destroys the dataset. It retries while the dataset is busy, because programs such
// as udev open a zvol briefly to scan it.
func (rc *Reclaimer) Destroy(ctx context.Context, r *record.Volume) error {
	ctx, cancel := context.WithTimeout(ctx, pool.BusyTimeout)
	defer cancel()
	if err := rc.keys.PassKeyToRoot(ctx, r.Dataset); err != nil {
		return err
	}
	released := false
	var err error
	for range zfs.BusyBackoff.Attempts(ctx) {
		err = rc.cfg.ZFS.Destroy(ctx, r.Dataset.Name)
		if !errors.Is(err, zfs.ErrBusy) {
			return err
		}
		if !released {
			if err := rc.pools.ReleaseBusy(ctx, r, ""); err != nil {
				return fault.New(fault.KindOr(err, fault.Precondition), "volume %s is still in use: %w", r.ID, err)
			}
			released = true
		}
	}
	return fault.New(fault.Precondition, "volume %s is still in use on the storage host: %w; find the process with `fuser -v %s`", r.ID, err, r.Device())
}
