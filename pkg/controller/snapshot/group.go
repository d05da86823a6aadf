package snapshot

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/index"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// CreateGroup atomically snapshots several volumes of one pool. If an earlier call has
// already created a group with this name, CreateGroup returns that group.
//
// It returns fault.Invalid if the volumes are in different pools or exceed the group size
// limit, and fault.NotFound if a volume is missing. It returns fault.Exists if the existing
// group has different source volumes.
func (s *Store) CreateGroup(ctx context.Context, name string, volumeIDs []string, parameters map[string]string) (volume.Group, error) {
	if name == "" {
		return volume.Group{}, fault.New(fault.Invalid, "the group snapshot name is empty")
	}
	if err := checkSnapshotParameters(parameters); err != nil {
		return volume.Group{}, err
	}
	ids, err := s.parseGroupVolumes(volumeIDs)
	if err != nil {
		return volume.Group{}, err
	}
	id := volume.GroupID{Pool: ids[0].Pool, Component: volume.NameComponent(name)}
	// The name must be free in all pools.
	if err := s.pools.AwaitSnapshots(ctx, s.pools.Names()...); err != nil {
		return volume.Group{}, err
	}
	return op.Get(ctx, s.lockGroup("CreateVolumeGroupSnapshot", id, ids), func(ctx context.Context) (volume.Group, error) {
		g, err := s.takeGroup(ctx, id, name, ids)
		if err != nil {
			return volume.Group{}, s.pendingIfTaken(ctx, record.GroupSnapshotID(id, ids[0].Component), err) // checking one snapshot is enough, because ZFS creates them atomically
		}
		return g.describe(), nil
	})
}

// parseGroupVolumes parses volume IDs, which must be unique and in the same pool.
func (s *Store) parseGroupVolumes(volumeIDs []string) ([]volume.ID, error) {
	if len(volumeIDs) == 0 {
		return nil, fault.New(fault.Invalid, "no source volume is given")
	}
	seen := map[volume.ID]bool{}
	var ids []volume.ID
	for _, raw := range volumeIDs {
		id, err := s.pools.ParseVolumeID(raw)
		switch {
		case err != nil:
			return nil, err
		case seen[id]:
			return nil, fault.New(fault.Invalid, "volume %s is given twice", id)
		case len(ids) > 0 && id.Pool != ids[0].Pool:
			return nil, fault.New(fault.Invalid, "volumes %s and %s are in different pools and cannot be snapshotted atomically: create one group per pool", ids[0], id)
		}
		seen[id] = true
		ids = append(ids, id)
	}
	return ids, nil
}

// lockGroup returns a Runner that locks the given volumes and the group's name. The lock on the
// name applies across all pools, because group names must be unique across pools.
func (s *Store) lockGroup(what string, id volume.GroupID, volumes []volume.ID) op.Runner {
	var locked []volume.ID
	for _, v := range volumes {
		locked = append(locked, v, s.CurrentVolume(record.GroupSnapshotID(id, v.Component)))
	}
	return s.pools.Change(op.Spec{What: what, Keys: []string{"snapshot " + id.Member()}}, locked...)
}

// group is the stored state of a group snapshot.
type group struct {
	id      volume.GroupID
	record  record.Group
	claims  record.Claims
	created time.Time
	// members are the snapshots that still exist.
	members []volume.SnapshotID
}

// describe returns the group as CSI calls report it.
func (g *group) describe() volume.Group {
	r := volume.Group{ID: g.id.String(), Created: g.created}
	for _, id := range g.members {
		r.Snapshots = append(r.Snapshots, volume.Snapshot{
			ID: id.String(), VolumeID: id.Volume.String(), GroupID: r.ID, Created: g.created,
			SizeBytes: g.claims.Of(id.Volume.Component, g.record.Members[id.Volume.Component].Bytes),
		})
	}
	slices.SortFunc(r.Snapshots, func(a, b volume.Snapshot) int { return strings.Compare(a.ID, b.ID) })
	return r
}

// missingMember returns the first member that no longer exists, if any.
func (g *group) missingMember() (volume.SnapshotID, bool) {
	for _, component := range slices.Sorted(maps.Keys(g.record.Members)) {
		if id := record.GroupSnapshotID(g.id, component); !slices.Contains(g.members, id) {
			return id, true
		}
	}
	return volume.SnapshotID{}, false
}

func (s *Store) takeGroup(ctx context.Context, id volume.GroupID, name string, volumes []volume.ID) (*group, error) {
	p, err := s.pools.Usable(id.Pool)
	if err != nil {
		return nil, err
	}
	if err := s.checkGroupNameFree(ctx, id); err != nil {
		return nil, err
	}
	g, err := s.readIndexedGroup(ctx, p, id, volumes)
	if err != nil {
		return nil, err
	}
	if g != nil {
		return g, s.checkSameGroup(ctx, p, g, volumes)
	}
	records := make([]*record.Volume, len(volumes))
	for i, v := range volumes {
		if _, records[i], err = s.pools.Load(ctx, v, pool.OnlyUsable); err != nil {
			return nil, err
		}
	}
	return s.newGroup(ctx, p, id, name, records)
}

// newGroup takes the snapshots atomically.
func (s *Store) newGroup(ctx context.Context, p *pool.Pool, id volume.GroupID, name string, records []*record.Volume) (*group, error) {
	g := &group{id: id, record: record.Group{Name: name, Members: map[string]record.GroupMember{}}, claims: record.Claims{}, created: time.Now().UTC()}
	var names []string
	var needed int64
	for _, rec := range records {
		needed += room.SnapshotBytes(rec.Dataset)
		g.record.Members[rec.ID.Component] = record.GroupMember{UUID: rec.UUID, Bytes: rec.SizeBytes}
		g.claims.AddClaim(rec.ID.Component, rec)
		names = append(names, rec.Dataset.Name+"@"+id.Member())
	}
	marks, err := g.record.Settings(g.created, g.claims)
	if err != nil {
		return nil, err
	}
	spec := zfs.SnapshotSpec{Names: names, Properties: marks}
	err = s.snapshotWithRoom(ctx, p, spec, needed)
	if errors.Is(err, zfs.ErrExists) {
		return s.indexExistingGroup(ctx, p, id, records)
	}
	if err != nil {
		return nil, pool.WrapError(err, "take group snapshot %s", id)
	}
	for _, rec := range records {
		member := record.GroupSnapshotID(id, rec.ID.Component)
		p.Index.AddSnapshot(member, index.Location{Dataset: rec.Dataset.Name, UUID: rec.UUID, Group: id.Component})
		g.members = append(g.members, member)
	}
	return g, nil
}

// checkGroupNameFree returns an error if a group in another pool has the same name.
func (s *Store) checkGroupNameFree(ctx context.Context, id volume.GroupID) error {
	for _, name := range s.pools.Names() {
		other := volume.GroupID{Pool: name, Component: id.Component}
		p, err := s.pools.Usable(name)
		if other == id || err != nil {
			continue // skip an unavailable pool, so that groups can still be created in working pools
		}
		g, err := s.readIndexedGroup(ctx, p, other, nil)
		if err != nil {
			return err
		}
		if g != nil {
			return fault.New(fault.Exists, "a group snapshot of that name exists in another pool as %s: choose another name", other)
		}
	}
	return nil
}

// checkSameGroup returns fault.Exists unless g is a complete snapshot of exactly these
// volumes. A volume that was recreated under the same name does not match.
func (s *Store) checkSameGroup(ctx context.Context, p *pool.Pool, g *group, volumes []volume.ID) error {
	var want []string
	for _, v := range volumes {
		want = append(want, v.Component)
	}
	slices.Sort(want)
	if have := slices.Sorted(maps.Keys(g.record.Members)); !slices.Equal(have, want) {
		return fault.New(fault.Exists, "group snapshot %s already exists with different source volumes: choose another name", g.id)
	}
	if id, missing := g.missingMember(); missing {
		return fault.New(fault.Exists, "group snapshot %s exists, but its member snapshot %s is missing: delete the group", g.id, id)
	}
	for _, v := range volumes {
		at, _, err := p.Index.Snapshot(p.Name, record.GroupSnapshotID(g.id, v.Component))
		if err != nil {
			return err
		}
		if at.Dataset == p.Dataset(v.Component) {
			continue
		}
		if _, _, err := s.pools.Load(ctx, v, pool.OnlyUsable); err == nil {
			return fault.New(fault.Exists, "group snapshot %s exists for a deleted volume that was also named %s: choose another name, or delete the old group snapshot first", g.id, v)
		} else if fault.Kind(err) != fault.NotFound {
			return err
		}
	}
	return nil
}

// readIndexedGroup reads a group snapshot. It returns nil if the group is not in the index. Reading
// one member from ZFS is enough, because each member describes the whole group. locked lists the
// volumes that the caller has already locked.
func (s *Store) readIndexedGroup(ctx context.Context, p *pool.Pool, id volume.GroupID, locked []volume.ID) (*group, error) {
	members, err := p.Index.Members(p.Name, id.Component)
	if err != nil {
		return nil, err
	}
	for _, member := range slices.SortedFunc(maps.Keys(members), bySnapshotID) {
		n, err := s.readIndexed(ctx, p, member, slices.Contains(locked, member.Volume))
		if err != nil {
			return nil, err
		}
		if n == nil {
			delete(members, member)
			continue
		}
		if n.Err != nil {
			return nil, n.Err
		}
		if n.Group != nil && n.GroupID() == id {
			return &group{id: id, record: *n.Group, claims: record.ReadClaims(n.Dataset), created: n.Created, members: slices.Collect(maps.Keys(members))}, nil
		}
	}
	return nil, nil
}

func bySnapshotID(a, b volume.SnapshotID) int { return strings.Compare(a.String(), b.String()) }

// indexExistingGroup indexes and returns a group that exists in ZFS but not in the index,
// for example after an interrupted call.
func (s *Store) indexExistingGroup(ctx context.Context, p *pool.Pool, id volume.GroupID, records []*record.Volume) (*group, error) {
	var volumes []volume.ID
	for _, r := range records {
		volumes = append(volumes, r.ID)
		member := record.GroupSnapshotID(id, r.ID.Component)
		n, err := s.readAt(ctx, p, member, r.Dataset.Name)
		if err != nil {
			return nil, err
		}
		if n != nil {
			p.Index.AddSnapshot(member, index.LocationOf(n))
		}
	}
	g, err := s.readIndexedGroup(ctx, p, id, volumes)
	if err != nil {
		return nil, err
	}
	if g == nil {
		return nil, fault.New(fault.Exists, "one of the volumes has a snapshot @%s that was not created by this driver: rename it, or choose another name", id.Member())
	}
	return g, s.checkSameGroup(ctx, p, g, volumes)
}

// GetGroup returns a group, or fault.NotFound. It returns fault.Invalid if snapshotIDs is
// not empty and differs from the group's members.
func (s *Store) GetGroup(ctx context.Context, groupID string, snapshotIDs []string) (volume.Group, error) {
	id, err := s.pools.ParseGroupID(groupID)
	if err != nil {
		return volume.Group{}, err
	}
	if err := s.pools.AwaitSnapshots(ctx, id.Pool); err != nil {
		return volume.Group{}, err
	}
	return op.Get(ctx, s.pools.Read("GetVolumeGroupSnapshot", id.Pool), func(ctx context.Context) (volume.Group, error) {
		p, err := s.pools.Usable(id.Pool)
		if err != nil {
			return volume.Group{}, err
		}
		g, err := s.readIndexedGroup(ctx, p, id, nil)
		if err != nil {
			return volume.Group{}, err
		}
		if g == nil {
			return volume.Group{}, fault.New(fault.NotFound, "group snapshot %s does not exist", id)
		}
		if err := g.checkMembers(snapshotIDs); err != nil {
			return volume.Group{}, err
		}
		return g.describe(), nil
	})
}

// checkMembers returns an error if snapshotIDs is not empty and differs from the group's
// members.
func (g *group) checkMembers(snapshotIDs []string) error {
	if len(snapshotIDs) == 0 {
		return nil
	}
	var have []string
	for component := range g.record.Members {
		have = append(have, record.GroupSnapshotID(g.id, component).String())
	}
	slices.Sort(have)
	if want := slices.Sorted(slices.Values(snapshotIDs)); !slices.Equal(have, want) {
		return fault.New(fault.Invalid, "snapshot_ids are not the members of group snapshot %s: the members are %s", g.id, strings.Join(have, ", "))
	}
	return nil
}
