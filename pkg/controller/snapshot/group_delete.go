package snapshot

import (
	"context"
	"maps"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/index"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// DeleteGroup deletes a group and all its remaining members. It succeeds if the group does
// not exist.
//
// It returns fault.Invalid if snapshotIDs is not empty and differs from the members, and
// fault.Precondition while a member is in use on the storage host.
func (s *Store) DeleteGroup(ctx context.Context, groupID string, snapshotIDs []string) error {
	id, err := s.pools.ParseGroupID(groupID)
	if err != nil {
		return fault.IgnoreNotFound(err)
	}
	if err := s.pools.AwaitSnapshots(ctx, id.Pool); err != nil {
		return err
	}
	volumes, err := s.groupVolumes(id, snapshotIDs)
	if err != nil || len(volumes) == 0 {
		return err
	}
	return s.lockGroup("DeleteVolumeGroupSnapshot", id, volumes).Do(ctx, func(ctx context.Context) error {
		p, err := s.pools.Usable(id.Pool)
		if err != nil {
			return err
		}
		now, err := s.groupVolumes(id, snapshotIDs)
		if err != nil {
			return err
		}
		if !slices.Equal(now, volumes) {
			return fault.New(fault.Busy, "group snapshot %s was changed concurrently: retry", id)
		}
		g, err := s.readIndexedGroup(ctx, p, id, volumes)
		if err != nil && fault.Kind(err) != fault.Precondition {
			return err // fault.Precondition is ignored, so that a damaged group can be deleted
		}
		if g != nil {
			if err := g.checkMembers(snapshotIDs); err != nil {
				return err
			}
		}
		return s.removeGroup(ctx, p, id, volumes)
	})
}

// groupVolumes returns the source volumes of a group. It combines the index with
// snapshotIDs, because the index may lack a group whose creation was interrupted.
func (s *Store) groupVolumes(id volume.GroupID, snapshotIDs []string) ([]volume.ID, error) {
	p, err := s.pools.Usable(id.Pool)
	if err != nil {
		return nil, err
	}
	members, err := p.Index.Members(p.Name, id.Component)
	if err != nil {
		return nil, err
	}
	for _, raw := range snapshotIDs {
		n, err := volume.ParseSnapshotID(raw)
		if err == nil && n == record.GroupSnapshotID(id, n.Volume.Component) {
			members[n] = index.Location{}
		}
	}
	var volumes []volume.ID
	for _, n := range slices.SortedFunc(maps.Keys(members), bySnapshotID) {
		volumes = append(volumes, n.Volume)
	}
	return volumes, nil
}

// removeGroup deletes the members one by one. A retry completes an interrupted deletion.
func (s *Store) removeGroup(ctx context.Context, p *pool.Pool, id volume.GroupID, volumes []volume.ID) error {
	for _, v := range volumes {
		_, n, err := s.findSnapshotToDelete(ctx, record.GroupSnapshotID(id, v.Component))
		if fault.Kind(err) == fault.NotFound {
			continue
		}
		if err != nil {
			return err
		}
		if err := s.removeSnapshot(ctx, p, n); err != nil {
			return err
		}
		s.destroyer.DestroyUnusedTombstones(ctx, p, n.UUID())
	}
	return nil
}
