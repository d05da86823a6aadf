package snapshot

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Get returns a snapshot, or fault.NotFound if it does not exist.
func (s *Store) Get(ctx context.Context, snapshotID string) (volume.Snapshot, error) {
	id, err := s.pools.ParseSnapshotID(snapshotID)
	if err != nil {
		return volume.Snapshot{}, err
	}
	if err := s.pools.AwaitSnapshots(ctx, id.Volume.Pool); err != nil {
		return volume.Snapshot{}, err
	}
	return op.Get(ctx, s.pools.ReadVolume("GetSnapshot", id.Volume), func(ctx context.Context) (volume.Snapshot, error) {
		snap, err := s.Find(ctx, id, false)
		if err != nil {
			return volume.Snapshot{}, err
		}
		return snap.Describe(), nil
	})
}

// Find reads a snapshot and checks that it is usable. It also finds snapshots of deleted volumes.
// It returns fault.NotFound if the snapshot does not exist. holdsLock must be true if the caller
// has locked the volume.
func (s *Store) Find(ctx context.Context, id volume.SnapshotID, holdsLock bool) (*record.Snapshot, error) {
	p, err := s.pools.Usable(id.Volume.Pool)
	if err != nil {
		return nil, err
	}
	snap, err := s.readIndexed(ctx, p, id, holdsLock)
	if err != nil {
		return nil, err
	}
	if snap == nil {
		if snap, err = s.readUnindexed(ctx, p, id); err != nil {
			return nil, err
		}
	}
	if snap.Err != nil {
		return nil, snap.Err
	}
	if snap.NeedsAdminKey() {
		return nil, fault.New(fault.Precondition, "snapshot %s: %w", id, record.KeyMissingError(snap.Dataset.Name))
	}
	return snap, nil
}

// readIndexed looks up a snapshot's dataset in the index and reads the snapshot from ZFS. It
// returns nil if the snapshot is not in the index or no longer exists.
//
// If the caller has not locked the volume, a concurrent DeleteVolume can rename the dataset during
// the read. If that call is still running, readIndexed returns fault.Busy. Otherwise readIndexed
// retries with the new dataset name.
func (s *Store) readIndexed(ctx context.Context, p *pool.Pool, id volume.SnapshotID, holdsLock bool) (*record.Snapshot, error) {
	for {
		at, ok, err := p.Index.Snapshot(p.Name, id)
		if err != nil || !ok {
			return nil, err
		}
		snap, err := s.readAt(ctx, p, id, at.Dataset)
		if snap != nil || err != nil {
			return snap, err
		}
		current, _ := p.VolumeOf(at.Dataset)
		if holdsLock && (current == id.Volume || s.pools.DatasetExists(ctx, at.Dataset)) {
			p.Index.DropSnapshot(id)
			return nil, nil
		}
		if s.pools.IsLocked(current) {
			return nil, fault.New(fault.Busy, "cannot look up snapshot %s while another operation is running on its volume: retry later", id)
		}
		if now, _, err := p.Index.Snapshot(p.Name, id); err != nil || now == at {
			return nil, err
		}
	}
}

// CurrentVolume returns the present ID of a snapshot's volume, which a rebind changes.
func (s *Store) CurrentVolume(id volume.SnapshotID) volume.ID {
	p := s.pools.Find(id.Volume.Pool)
	if at, isIndexed, err := p.Index.Snapshot(p.Name, id); err == nil && isIndexed {
		current, _ := p.VolumeOf(at.Dataset)
		return current
	}
	return id.Volume
}

// readUnindexed reads a snapshot without using the index. It derives the dataset name from
// the volume ID.
func (s *Store) readUnindexed(ctx context.Context, p *pool.Pool, id volume.SnapshotID) (*record.Snapshot, error) {
	snap, err := s.readAt(ctx, p, id, p.Dataset(id.Volume.Component))
	if err == nil && snap == nil {
		err = fault.New(fault.NotFound, "snapshot %s does not exist", id)
	}
	return snap, err
}

// readAt reads a snapshot of the given dataset. It returns nil if the snapshot does not
// exist or was not created by this driver.
func (s *Store) readAt(ctx context.Context, p *pool.Pool, id volume.SnapshotID, dataset string) (*record.Snapshot, error) {
	d, err := s.cfg.ZFS.Lookup(ctx, dataset+"@"+id.Component)
	if errors.Is(err, zfs.ErrNoParent) {
		// The volume's dataset was not found. This also happens when the whole pool is unavailable,
		// so check the pool before reporting that the snapshot does not exist.
		if _, err := s.cfg.ZFS.Get(ctx, p.Parent); err != nil {
			return nil, pool.WrapParentError(p, err, "read snapshot %s", id)
		}
		return nil, nil
	}
	if errors.Is(err, zfs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, pool.WrapError(err, "read snapshot %s", id)
	}
	snap, ours := record.ReadSnapshot(id, d)
	if !ours {
		return nil, nil
	}
	return snap, nil
}
