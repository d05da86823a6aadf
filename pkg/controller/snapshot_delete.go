package controller

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// DeleteSnapshot deletes a snapshot without affecting its clones. It succeeds if the
// snapshot does not exist or was not taken by this driver.
//
// It returns fault.Invalid for a member of a group, and fault.Precondition while the
// snapshot is in use on the storage host.
func (s *Service) DeleteSnapshot(ctx context.Context, snapshotID string) error {
	id, err := s.parseSnapshot(snapshotID)
	if err != nil {
		return fault.IgnoreNotFound(err)
	}
	return s.lockSnapshot("DeleteSnapshot", id).Do(ctx, func(ctx context.Context) error {
		p, snap, err := s.findSnapshotToDelete(ctx, id)
		if snap == nil || err != nil {
			return fault.IgnoreNotFound(err)
		}
		if snap.group != nil {
			return fault.New(fault.Invalid, "snapshot %s is a member of group %s and cannot be deleted individually: delete the group", id, snap.groupID())
		}
		if err := s.removeSnapshot(ctx, p, snap); err != nil {
			return err
		}
		s.destroyUnusedTombstones(ctx, p, snap.uuid())
		return nil
	})
}

// findSnapshotToDelete is like findSnapshot, but it also succeeds if the properties are
// invalid or the encryption key is not loaded. The caller must have locked the volume.
func (s *Service) findSnapshotToDelete(ctx context.Context, id volume.SnapshotID) (*pool, *snapshot, error) {
	p, err := s.pool(id.Volume.Pool)
	if err != nil {
		return nil, nil, err
	}
	snap, err := s.readIndexed(ctx, p, id, true)
	if err == nil && snap == nil {
		snap, err = s.readUnindexed(ctx, p, id)
	}
	return p, snap, err
}

// removeSnapshot destroys a snapshot and its replica, if any. A volume that was restored from a
// backup has the same snapshots as the tombstone of its original, with the same IDs. The index
// holds the snapshot of the tombstone.
func (s *Service) removeSnapshot(ctx context.Context, p *pool, snap *snapshot) error {
	live := p.dataset(snap.id.Volume.Component)
	if at, _, err := p.index.snapshot(p.Name, snap.id); err == nil && at.replicated && locationOf(snap).dataset != live {
		replica, err := s.readAt(ctx, p, snap.id, live)
		if replica != nil && replica.guid() == snap.guid() {
			err = s.destroyOrHideSnapshot(ctx, p, replica)
			p.index.addSnapshot(snap.id, at)
		}
		if err != nil {
			return err
		}
	}
	return s.destroyOrHideSnapshot(ctx, p, snap)
}

// destroyOrHideSnapshot destroys a snapshot. If a clone or a `zfs hold` prevents that, it calls
// hideSnapshot instead.
func (s *Service) destroyOrHideSnapshot(ctx context.Context, p *pool, snap *snapshot) error {
	err := zfs.ErrDependents
	if len(snap.dataset.Clones()) == 0 && snap.dataset.Bytes("userrefs") == 0 {
		err = s.cfg.ZFS.Destroy(ctx, snap.dataset.Name)
	}
	if errors.Is(err, zfs.ErrDependents) {
		err = s.hideSnapshot(ctx, p, snap)
	}
	switch {
	case err == nil, errors.Is(err, zfs.ErrNotExist):
		p.index.dropSnapshot(snap.id)
		return nil
	case errors.Is(err, zfs.ErrBusy):
		return fault.New(fault.Precondition, "snapshot %s is in use on the storage host: %w; check whether it is being copied or mounted under .zfs/snapshot", snap.id, err)
	}
	return wrapZFSError(err, "delete snapshot %s", snap.id)
}

// hideSnapshot renames a snapshot so that its name can be reused. It then marks the snapshot
// for deferred destruction. If the call is interrupted after the rename, the next reconcile
// marks the snapshot.
func (s *Service) hideSnapshot(ctx context.Context, p *pool, snap *snapshot) error {
	dataset, _, _ := zfs.CutSnapshot(snap.dataset.Name)
	uuid := volume.NewUUID()
	hidden := dataset + "@" + deletedPrefix + uuid
	if err := s.cfg.ZFS.Rename(ctx, snap.dataset.Name, hidden); err != nil {
		return err
	}
	p.index.dropSnapshot(snap.id)
	err := s.cfg.ZFS.DestroyDeferred(ctx, hidden)
	if err == nil {
		p.index.markDeferred(uuid)
	}
	return err
}
