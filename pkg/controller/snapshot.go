package controller

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/index"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/reclaim"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// CreateSnapshot creates a snapshot of a volume. If an earlier call already created the
// snapshot, CreateSnapshot returns that snapshot, even if the volume has since been deleted.
//
// It returns fault.NotFound if the volume does not exist, and fault.Exists if a snapshot of
// another volume has the same name. It returns fault.Exhausted if the pool has no room for
// both the snapshot and the volume's reserved space.
func (s *Service) CreateSnapshot(ctx context.Context, name, volumeID string, parameters map[string]string) (volume.Snapshot, error) {
	if name == "" {
		return volume.Snapshot{}, fault.New(fault.Invalid, "the snapshot name is empty")
	}
	if err := checkSnapshotParameters(parameters); err != nil {
		return volume.Snapshot{}, err
	}
	vid, err := s.pools.ParseVolumeID(volumeID)
	if err != nil {
		return volume.Snapshot{}, err
	}
	id := volume.SnapshotID{Volume: vid, Component: volume.NameComponent(name)}
	return op.Get(ctx, s.lockSnapshot("CreateSnapshot", id), func(ctx context.Context) (volume.Snapshot, error) {
		snap, err := s.takeSnapshot(ctx, id, name)
		if err != nil {
			return volume.Snapshot{}, s.pendingIfTaken(ctx, id, err)
		}
		return snap.Describe(), nil
	})
}

// pendingIfTaken marks an internal error as pending if the snapshot might have been created
// despite the error. Otherwise external-snapshotter would assume that the snapshot does not
// exist, and would never delete it.
func (s *Service) pendingIfTaken(ctx context.Context, id volume.SnapshotID, err error) error {
	if err == nil || fault.Kind(err) != nil {
		return err
	}
	if _, findErr := s.findSnapshot(ctx, id, true); fault.Kind(findErr) == fault.NotFound {
		return err
	}
	return fault.Pending(err)
}

// checkSnapshotParameters rejects all parameters except those meant for the sidecars.
func checkSnapshotParameters(m map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		if !class.IsIgnoredKey(key) {
			return fault.New(fault.Invalid, "parameter %q is unknown: snapshots have no parameters", volume.Printable(key))
		}
	}
	return nil
}

// lockSnapshot returns a Runner that locks the volume and the snapshot name. Locking the name
// prevents two concurrent calls from using one snapshot name for different volumes.
func (s *Service) lockSnapshot(what string, id volume.SnapshotID) op.Runner {
	return s.pools.Change(op.Spec{What: what, Keys: []string{"snapshot " + id.Component}}, id.Volume)
}

func (s *Service) takeSnapshot(ctx context.Context, id volume.SnapshotID, name string) (*record.Snapshot, error) {
	p, err := s.pools.Usable(id.Volume.Pool)
	if err != nil {
		return nil, err
	}
	snap, err := s.findExistingSnapshot(ctx, p, id)
	if snap != nil || err != nil {
		return snap, err
	}
	_, rec, err := s.pools.Load(ctx, id.Volume, pool.OnlyUsable)
	if err != nil {
		return nil, err
	}
	marks, err := record.SnapshotSettings(name, rec, time.Now())
	if err != nil {
		return nil, err
	}
	full := rec.Dataset.Name + "@" + id.Component
	spec := zfs.SnapshotSpec{Names: []string{full}, Properties: marks}
	err = s.reclaimer.WithRoom(ctx, func() error { return s.snapshotOrFind(ctx, spec) }, reclaim.NeedsBytes(p, snapshotBytes(rec.Dataset)))
	if errors.Is(err, zfs.ErrExists) {
		return s.indexExistingSnapshot(ctx, p, id, full)
	}
	if err != nil {
		return nil, pool.WrapError(err, "take snapshot %s", id)
	}
	snap, _ = record.ReadSnapshot(id, record.NewSnapshotDataset(full, marks, rec.UUID))
	p.Index.AddSnapshot(id, index.LocationOf(snap))
	return snap, snap.Err
}

// snapshotBytes returns the space that a new snapshot takes from the pool. A thick volume must
// reserve the data that it starts to share a second time (dsl_dataset_snapshot_reserve_space).
func snapshotBytes(d zfs.Dataset) int64 {
	return d.Bytes("refreservation") - d.Bytes("usedbyrefreservation")
}

// findExistingSnapshot looks up the requested snapshot name in the index. It returns nil if
// no snapshot has that name, and fault.Exists if the snapshot belongs to a different volume.
// A deleted volume is treated as different from a new volume that reuses its name.
func (s *Service) findExistingSnapshot(ctx context.Context, p *pool.Pool, id volume.SnapshotID) (*record.Snapshot, error) {
	snap, err := s.readIndexed(ctx, p, id, true)
	if err != nil {
		return nil, err
	}
	if snap == nil { // look at other volumes only now, because a replica has its original's snapshots
		return nil, s.checkSnapshotNameFree(ctx, id)
	}
	if snap.Err != nil {
		return nil, snap.Err
	}
	if index.LocationOf(snap).Dataset == p.Dataset(id.Volume.Component) {
		return snap, nil
	}
	_, rec, err := s.pools.Load(ctx, id.Volume, pool.OnlyUsable)
	if fault.Kind(err) == fault.NotFound {
		return snap, nil
	}
	if err != nil {
		return nil, err
	}
	if rec.UUID != snap.UUID() {
		return nil, fault.New(fault.Exists, "snapshot %s exists for a deleted volume of the same name: choose another name for the new snapshot, or delete the old snapshot first", id)
	}
	return snap, nil
}

// checkSnapshotNameFree returns fault.Exists if another volume has a snapshot with the name of id.
func (s *Service) checkSnapshotNameFree(ctx context.Context, id volume.SnapshotID) error {
	for _, p := range s.pools.All() {
		other, ok := p.Index.SnapshotByName(id.Component)
		if !ok || other == id {
			continue
		}
		snap, err := s.readIndexed(ctx, p, other, false)
		if err != nil {
			return err
		}
		if snap != nil {
			return fault.New(fault.Exists, "a snapshot of that name exists for another volume: choose another name")
		}
	}
	return nil
}

// indexExistingSnapshot indexes and returns a snapshot that exists in ZFS but not in the
// index, for example after an interrupted call.
func (s *Service) indexExistingSnapshot(ctx context.Context, p *pool.Pool, id volume.SnapshotID, full string) (*record.Snapshot, error) {
	d, err := s.cfg.ZFS.Get(ctx, full)
	if err != nil {
		return nil, pool.WrapError(err, "read snapshot %s", id)
	}
	snap, ours := record.ReadSnapshot(id, d)
	if !ours {
		return nil, fault.New(fault.Exists, "snapshot %s exists and was not created by this driver: rename it, or choose another name", full)
	}
	p.Index.AddSnapshot(id, index.LocationOf(snap))
	return snap, snap.Err
}

// GetSnapshot returns a snapshot, or fault.NotFound if it does not exist.
func (s *Service) GetSnapshot(ctx context.Context, snapshotID string) (volume.Snapshot, error) {
	id, err := s.pools.ParseSnapshotID(snapshotID)
	if err != nil {
		return volume.Snapshot{}, err
	}
	return op.Get(ctx, s.pools.Read("GetSnapshot", id.Volume.Pool), func(ctx context.Context) (volume.Snapshot, error) {
		snap, err := s.findSnapshot(ctx, id, false)
		if err != nil {
			return volume.Snapshot{}, err
		}
		return snap.Describe(), nil
	})
}

// findSnapshot reads a snapshot and checks that it is usable. It also finds snapshots of
// deleted volumes. It returns fault.NotFound if the snapshot does not exist. The argument
// locked must be true if the caller has locked the volume.
func (s *Service) findSnapshot(ctx context.Context, id volume.SnapshotID, locked bool) (*record.Snapshot, error) {
	p, err := s.pools.Usable(id.Volume.Pool)
	if err != nil {
		return nil, err
	}
	snap, err := s.readIndexed(ctx, p, id, locked)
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
// If the caller has not locked the volume, a concurrent Delete can rename the dataset during
// the read. If that Delete is still running, readIndexed returns fault.Busy. Otherwise
// readIndexed retries with the new dataset name.
func (s *Service) readIndexed(ctx context.Context, p *pool.Pool, id volume.SnapshotID, locked bool) (*record.Snapshot, error) {
	for {
		at, ok, err := p.Index.Snapshot(p.Name, id)
		if err != nil || !ok {
			return nil, err
		}
		snap, err := s.readAt(ctx, p, id, at.Dataset)
		if snap != nil || err != nil {
			return snap, err
		}
		if locked {
			p.Index.DropSnapshot(id)
			return nil, nil
		}
		if s.pools.IsLocked(id.Volume) {
			return nil, fault.New(fault.Busy, "cannot look up snapshot %s while another operation is running on its volume: retry later", id)
		}
		if now, _, err := p.Index.Snapshot(p.Name, id); err != nil || now == at {
			return nil, err
		}
	}
}

// readUnindexed reads a snapshot without using the index. It derives the dataset name from
// the volume id.
func (s *Service) readUnindexed(ctx context.Context, p *pool.Pool, id volume.SnapshotID) (*record.Snapshot, error) {
	snap, err := s.readAt(ctx, p, id, p.Dataset(id.Volume.Component))
	if err == nil && snap == nil {
		err = fault.New(fault.NotFound, "snapshot %s does not exist", id)
	}
	return snap, err
}

// readAt reads a snapshot of the given dataset. It returns nil if the snapshot does not
// exist or was not created by this driver.
func (s *Service) readAt(ctx context.Context, p *pool.Pool, id volume.SnapshotID, dataset string) (*record.Snapshot, error) {
	d, err := s.cfg.ZFS.Lookup(ctx, dataset+"@"+id.Component)
	if errors.Is(err, zfs.ErrNoParent) {
		// The volume's dataset was not found. This also happens when the whole pool is unavailable,
		// so check the pool before reporting that the snapshot does not exist.
		if _, err := s.cfg.ZFS.Get(ctx, p.Parent); err != nil {
			return nil, pool.WrapParentError(err, "read snapshot %s", id)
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
