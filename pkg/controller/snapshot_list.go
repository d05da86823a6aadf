package controller

import (
	"context"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// SnapshotFilter restricts a listing. Empty fields match every snapshot.
type SnapshotFilter struct{ SnapshotID, VolumeID string }

// ListSnapshots returns the snapshots that match the filter, sorted by id and paginated like
// List. An unknown id in the filter yields an empty list.
func (s *Service) ListSnapshots(ctx context.Context, f SnapshotFilter, limit int, token string) ([]volume.Snapshot, string, error) {
	if err := volume.CheckPage(limit, token, s.parseSnapshot); err != nil {
		return nil, "", err
	}
	all, err := s.filterSnapshots(ctx, f)
	if err != nil {
		return nil, "", err
	}
	list, next := volume.Page(all, func(n volume.Snapshot) string { return n.ID }, limit, token)
	return list, next, nil
}

// filterSnapshots returns the snapshots that match f. If f specifies a snapshot, only that
// snapshot is read. If f specifies a volume, only that volume's pool is listed.
func (s *Service) filterSnapshots(ctx context.Context, f SnapshotFilter) ([]volume.Snapshot, error) {
	if f.SnapshotID != "" {
		n, err := s.GetSnapshot(ctx, f.SnapshotID)
		if err != nil {
			return nil, fault.IgnoreNotFound(err)
		}
		if f.VolumeID != "" && f.VolumeID != n.VolumeID {
			return nil, nil
		}
		return []volume.Snapshot{n}, nil
	}
	pools := s.names()
	if f.VolumeID != "" {
		id, err := s.parseVolumeID(f.VolumeID)
		if err != nil {
			return nil, fault.IgnoreNotFound(err)
		}
		pools = []string{id.Pool}
	}
	var all []volume.Snapshot
	for _, name := range pools {
		list, err := s.listSnapshots(ctx, name)
		if err != nil {
			return nil, err
		}
		for _, n := range list {
			if f.VolumeID == "" || f.VolumeID == n.id.Volume.String() {
				all = append(all, n.snapshot())
			}
		}
	}
	// A restored volume and the tombstone of its original have the same snapshots.
	slices.SortFunc(all, func(a, b volume.Snapshot) int { return strings.Compare(a.ID, b.ID) })
	return slices.CompactFunc(all, func(a, b volume.Snapshot) bool { return a.ID == b.ID }), nil
}

// listSnapshots returns the snapshots in a pool that were created through CSI. It runs one
// zfs command.
func (s *Service) listSnapshots(ctx context.Context, name string) ([]*snapshot, error) {
	p, err := s.pool(name)
	if err != nil {
		return nil, err
	}
	return op.Get(ctx, s.read("ListSnapshots", name), func(ctx context.Context) ([]*snapshot, error) {
		datasets, err := s.cfg.ZFS.Snapshots(ctx, p.Parent)
		if err != nil {
			return nil, wrapParentError(err, "list the snapshots of pool %q", name)
		}
		var list []*snapshot
		for _, d := range datasets {
			id, ok := p.snapshotID(d.Name)
			if !ok {
				continue
			}
			if n, ours := readSnapshot(id, d); ours {
				if n.err != nil {
					s.log(id.Volume).WithError(n.err).Error("snapshot is not usable")
				}
				list = append(list, n)
			}
		}
		return list, nil
	})
}

// snapshotID converts the full ZFS name of a snapshot to its CSI id. This also works for
// snapshots of deleted volumes. It returns false if the snapshot has no id, as is the case
// for the driver's internal snapshots.
func (l Layout) snapshotID(full string) (volume.SnapshotID, bool) {
	dataset, name, _ := zfs.CutSnapshot(full)
	vol, ok := l.volumeOf(dataset)
	if !ok || !volume.ValidComponent(name) {
		return volume.SnapshotID{}, false
	}
	return volume.SnapshotID{Volume: vol, Component: name}, true
}

// volumeOf returns the volume id that corresponds to a dataset name. For the dataset of a
// deleted volume (a tombstone), it returns the id that the volume had. It returns false for
// all other datasets.
func (l Layout) volumeOf(dataset string) (volume.ID, bool) {
	component := strings.TrimPrefix(dataset, l.Parent+"/")
	for _, prefix := range []string{tombstoneDir + "/", tombstonePrefix} {
		if name, isTombstone := strings.CutPrefix(dataset, l.dataset(prefix)); isTombstone {
			component = originalName(name)
		}
	}
	return volume.ID{Pool: l.Name, Component: component}, volume.ValidComponent(component)
}
