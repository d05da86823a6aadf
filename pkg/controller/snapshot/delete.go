package snapshot

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/index"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Delete deletes a snapshot without affecting its clones. It succeeds if the
// snapshot does not exist or was not taken by this driver.
//
// It returns fault.Invalid for a member of a group, and fault.Precondition while the
// snapshot is in use on the storage host.
func (s *Store) Delete(ctx context.Context, snapshotID string) error {
	id, err := s.pools.ParseSnapshotID(snapshotID)
	if err != nil {
		return fault.IgnoreNotFound(err)
	}
	if err := s.pools.AwaitSnapshots(ctx, id.Volume.Pool); err != nil {
		return err
	}
	return s.lockSnapshot("DeleteSnapshot", id).Do(ctx, func(ctx context.Context) error {
		p, snap, err := s.findSnapshotToDelete(ctx, id)
		if snap == nil || err != nil {
			return fault.IgnoreNotFound(err)
		}
		if snap.Group != nil {
			return fault.New(fault.Invalid, "snapshot %s is a member of group %s and cannot be deleted individually: delete the group", id, snap.GroupID())
		}
		if err := s.removeSnapshot(ctx, p, snap); err != nil {
			return err
		}
		s.destroyer.DestroyUnusedTombstones(ctx, p, snap.UUID())
		return nil
	})
}

// findSnapshotToDelete is like Find, but it also succeeds if the properties are
// invalid or the encryption key is not loaded. The caller must have locked the volume.
func (s *Store) findSnapshotToDelete(ctx context.Context, id volume.SnapshotID) (*pool.Pool, *record.Snapshot, error) {
	p, err := s.pools.Usable(id.Volume.Pool)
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
func (s *Store) removeSnapshot(ctx context.Context, p *pool.Pool, snap *record.Snapshot) error {
	live := p.Dataset(s.CurrentVolume(snap.ID).Component)
	if at, _, err := p.Index.Snapshot(p.Name, snap.ID); err == nil && at.Replicated && index.LocationOf(snap).Dataset != live {
		replica, err := s.readAt(ctx, p, snap.ID, live)
		if replica != nil && replica.GUID() == snap.GUID() {
			err = s.destroyOrHideSnapshot(ctx, p, replica)
			p.Index.AddSnapshot(snap.ID, at)
		}
		if err != nil {
			return err
		}
	}
	return s.destroyOrHideSnapshot(ctx, p, snap)
}

// destroyOrHideSnapshot destroys a snapshot. If a clone or a `zfs hold` prevents that, it calls
// hideSnapshot instead.
func (s *Store) destroyOrHideSnapshot(ctx context.Context, p *pool.Pool, snap *record.Snapshot) error {
	err := zfs.ErrDependents
	if len(snap.Dataset.Clones()) == 0 && snap.Dataset.Bytes("userrefs") == 0 {
		err = s.cfg.ZFS.Destroy(ctx, snap.Dataset.Name)
	}
	// On a full pool, a backup may be reading this snapshot.
	current := s.CurrentVolume(snap.ID)
	if mayBeReadByJob := errors.Is(err, zfs.ErrBusy) && p.HasJob(current); mayBeReadByJob {
		if failure := p.InterruptJobs(ctx, current, "the deletion of its snapshot"); failure == nil {
			err = s.cfg.ZFS.Destroy(ctx, snap.Dataset.Name)
		}
	}
	if errors.Is(err, zfs.ErrDependents) {
		err = s.hideSnapshot(ctx, p, snap)
	}
	switch {
	case err == nil, errors.Is(err, zfs.ErrNotExist):
		p.Index.DropSnapshot(snap.ID)
		return nil
	case errors.Is(err, zfs.ErrBusy):
		return fault.New(fault.Precondition, "snapshot %s is in use on the storage host: %w; check whether it is being copied or mounted under .zfs/snapshot", snap.ID, err)
	}
	return pool.WrapError(err, "delete snapshot %s", snap.ID)
}

// hideSnapshot renames a snapshot so that its name can be reused. It then marks the snapshot
// for deferred destruction. If the call is interrupted after the rename, the next reconcile
// marks the snapshot.
func (s *Store) hideSnapshot(ctx context.Context, p *pool.Pool, snap *record.Snapshot) error {
	dataset, _, _ := zfs.CutSnapshot(snap.Dataset.Name)
	uuid := volume.NewUUID()
	hidden := dataset + "@" + record.DeletedPrefix + uuid
	if err := s.cfg.ZFS.Rename(ctx, snap.Dataset.Name, hidden); err != nil {
		return err
	}
	p.Index.DropSnapshot(snap.ID)
	err := s.cfg.ZFS.DestroyDeferred(ctx, hidden)
	if err == nil {
		p.Index.MarkDeferred(uuid)
	}
	return err
}
