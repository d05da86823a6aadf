package snapshot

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
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Create creates a snapshot of a volume. If an earlier call already created the
// snapshot, Create returns that snapshot, even if the volume has since been deleted.
//
// It returns fault.NotFound if the volume does not exist, and fault.Exists if a snapshot of
// another volume has the same name. It returns fault.Exhausted if the pool has no room for
// both the snapshot and the volume's reserved space.
func (s *Store) Create(ctx context.Context, name, volumeID string, parameters map[string]string) (volume.Snapshot, error) {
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
	// The name must be free in all pools.
	if err := s.pools.AwaitSnapshots(ctx, s.pools.Names()...); err != nil {
		return volume.Snapshot{}, err
	}
	return op.Get(ctx, s.lockSnapshot("CreateSnapshot", id), func(ctx context.Context) (volume.Snapshot, error) {
		snap, err := s.takeSnapshot(ctx, id, name, record.SnapshotObjectOf(parameters))
		if err != nil {
			return volume.Snapshot{}, s.pendingIfTaken(ctx, id, err)
		}
		return snap.Describe(), nil
	})
}

// pendingIfTaken marks an internal error as pending if the snapshot might have been created
// despite the error. Otherwise external-snapshotter would assume that the snapshot does not
// exist, and would never delete it.
func (s *Store) pendingIfTaken(ctx context.Context, id volume.SnapshotID, err error) error {
	if err == nil || fault.Kind(err) != nil {
		return err
	}
	if _, findErr := s.Find(ctx, id, true); fault.Kind(findErr) == fault.NotFound {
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
func (s *Store) lockSnapshot(what string, id volume.SnapshotID) op.Runner {
	return s.pools.Change(op.Spec{What: what, Keys: []string{"snapshot " + id.Component}}, id.Volume, s.CurrentVolume(id))
}

func (s *Store) takeSnapshot(ctx context.Context, id volume.SnapshotID, name string, object record.SnapshotObject) (*record.Snapshot, error) {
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
	if marks, err = object.AppendTo(marks); err != nil {
		return nil, err
	}
	full := rec.Dataset.Name + "@" + id.Component
	spec := zfs.SnapshotSpec{Names: []string{full}, Properties: marks}
	err = s.snapshotWithRoom(ctx, p, spec, room.SnapshotBytes(rec.Dataset))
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

// snapshotWithRoom calls snapshotOrFind for snapshots that take a number of bytes from the pool.
func (s *Store) snapshotWithRoom(ctx context.Context, p *pool.Pool, spec zfs.SnapshotSpec, bytes int64) error {
	needs := room.NeedsBytes(p, bytes)
	return s.guard.WithRoom(ctx, func() error {
		release, err := s.guard.Admit(ctx, p, needs)
		if err == nil {
			defer release()
		} else if !s.pools.DatasetExists(ctx, spec.Names[0]) {
			return err
		}
		return s.snapshotOrFind(ctx, spec)
	}, needs)
}

// findExistingSnapshot looks up the requested snapshot name in the index. It returns nil if
// no snapshot has that name, and fault.Exists if the snapshot belongs to a different volume.
// A deleted volume is treated as different from a new volume that reuses its name.
func (s *Store) findExistingSnapshot(ctx context.Context, p *pool.Pool, id volume.SnapshotID) (*record.Snapshot, error) {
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

// checkSnapshotNameFree returns fault.Exists if another volume has a snapshot with the same name.
func (s *Store) checkSnapshotNameFree(ctx context.Context, id volume.SnapshotID) error {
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
func (s *Store) indexExistingSnapshot(ctx context.Context, p *pool.Pool, id volume.SnapshotID, full string) (*record.Snapshot, error) {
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

// snapshotOrFind creates the snapshots in spec. If the zfs command fails for an unknown
// reason, such as a signal, the snapshots might exist anyway, and the orchestrator would
// never delete them.
//
// After such a failure, snapshotOrFind therefore looks for the snapshots. It returns
// zfs.ErrExists if they exist, and fault.Unavailable if the lookup fails.
func (s *Store) snapshotOrFind(ctx context.Context, spec zfs.SnapshotSpec) error {
	err := s.cfg.ZFS.Snapshot(ctx, spec)
	if !fault.IsFinal(err) || errors.Is(err, zfs.ErrExists) || fault.Kind(pool.WrapError(err, "take snapshot")) != nil {
		return err
	}
	_, readErr := s.cfg.ZFS.Get(ctx, spec.Names[0]) // ZFS takes all snapshots or none
	switch {
	case readErr == nil:
		return zfs.ErrExists
	case errors.Is(readErr, zfs.ErrNotExist):
		return err
	}
	return fault.New(fault.Unavailable, "cannot take snapshot %s: %w; checking whether the snapshot exists also failed (%v): retry", spec.Names[0], err, readErr)
}
