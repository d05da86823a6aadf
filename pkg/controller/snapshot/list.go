package snapshot

import (
	"context"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Filter restricts a listing. Empty fields match every snapshot.
type Filter struct{ SnapshotID, VolumeID string }

// List returns one page of the snapshots that match the filter, sorted by ID, and the token for the
// next page. A limit of zero means no limit. An unknown ID in the filter yields an empty list.
// Without a filter, the list covers all pools, or only the named ones.
func (s *Store) List(ctx context.Context, f Filter, limit int, token string, only ...string) ([]volume.Snapshot, string, error) {
	if err := volume.CheckPage(limit, token, s.pools.ParseSnapshotID); err != nil {
		return nil, "", err
	}
	all, err := s.filterSnapshots(ctx, f, only)
	if err != nil {
		return nil, "", err
	}
	list, next := volume.Page(all, func(n volume.Snapshot) string { return n.ID }, limit, token)
	return list, next, nil
}

// filterSnapshots returns the snapshots that match f. If f specifies a snapshot, only that
// snapshot is read. If f specifies a volume, only that volume's pool is listed.
func (s *Store) filterSnapshots(ctx context.Context, f Filter, only []string) ([]volume.Snapshot, error) {
	if f.SnapshotID != "" {
		n, err := s.Get(ctx, f.SnapshotID)
		if err != nil {
			return nil, fault.IgnoreNotFound(err)
		}
		if f.VolumeID != "" && f.VolumeID != n.VolumeID {
			return nil, nil
		}
		return []volume.Snapshot{n}, nil
	}
	if f.VolumeID != "" {
		id, err := s.pools.ParseVolumeID(f.VolumeID)
		if err != nil {
			return nil, fault.IgnoreNotFound(err)
		}
		only = []string{id.Pool}
	}
	pools, err := s.pools.Select(only)
	if err != nil {
		return nil, err
	}
	var all []volume.Snapshot
	for _, p := range pools {
		list, err := s.listSnapshots(ctx, p.Name)
		if err != nil {
			return nil, err
		}
		for _, n := range list {
			if f.VolumeID == "" || f.VolumeID == n.ID.Volume.String() {
				all = append(all, n.Describe())
			}
		}
	}
	// A restored volume and the tombstone of its original have the same snapshots.
	slices.SortFunc(all, func(a, b volume.Snapshot) int { return strings.Compare(a.ID, b.ID) })
	return slices.CompactFunc(all, func(a, b volume.Snapshot) bool { return a.ID == b.ID }), nil
}

// listSnapshots returns the snapshots in a pool that were created through CSI. It runs one
// zfs command.
func (s *Store) listSnapshots(ctx context.Context, name string) ([]*record.Snapshot, error) {
	p, err := s.pools.Usable(name)
	if err != nil {
		return nil, err
	}
	return op.Get(ctx, s.pools.Read("ListSnapshots", name), func(ctx context.Context) ([]*record.Snapshot, error) {
		datasets, err := s.cfg.ZFS.Snapshots(ctx, p.Parent)
		if err != nil {
			return nil, pool.WrapParentError(p, err, "list the snapshots of pool %q", name)
		}
		var list []*record.Snapshot
		for _, d := range datasets {
			id, ok := p.SnapshotID(d)
			if !ok {
				continue
			}
			if n, ours := record.ReadSnapshot(id, d); ours {
				if n.Err != nil {
					s.pools.Log(id.Volume).WithError(n.Err).Error("snapshot is not usable")
				}
				list = append(list, n)
			}
		}
		return list, nil
	})
}
