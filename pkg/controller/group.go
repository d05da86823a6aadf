package controller

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// groupRecord describes a whole group snapshot. The record is stored on every snapshot in
// the group.
type groupRecord struct {
	// Name is the name that the orchestrator gave.
	Name string `json:"name"`
	// Members describes the source volumes. The map key is the Component field of the volume id.
	Members map[string]groupMember `json:"members"`
}

// groupMember describes a source volume at the time of the group snapshot.
type groupMember struct {
	UUID  string `json:"uuid"`
	Bytes int64  `json:"bytes"`
}

// groupSnapshotID returns the id of one snapshot in group g. The vol argument is the
// Component field of the source volume's id.
func groupSnapshotID(g volume.GroupID, vol string) volume.SnapshotID {
	return volume.SnapshotID{Volume: volume.ID{Pool: g.Pool, Component: vol}, Component: g.Member()}
}

// CreateGroup atomically snapshots several volumes of one pool. If an earlier call has
// already created a group with this name, CreateGroup returns that group.
//
// It returns fault.Invalid if the volumes are in different pools or exceed the group size
// limit, and fault.NotFound if a volume is missing. It returns fault.Exists if the existing
// group has different source volumes.
func (s *Service) CreateGroup(ctx context.Context, name string, volumeIDs []string, parameters map[string]string) (volume.Group, error) {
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
	return op.Get(ctx, s.lockGroup("CreateVolumeGroupSnapshot", id, ids), func(ctx context.Context) (volume.Group, error) {
		g, err := s.takeGroup(ctx, id, name, ids)
		if err != nil {
			return volume.Group{}, s.pendingIfTaken(ctx, groupSnapshotID(id, ids[0].Component), err) // checking one snapshot is enough, because ZFS creates them atomically
		}
		return g.group(), nil
	})
}

// parseGroupVolumes parses volume ids, which must be unique and in the same pool.
func (s *Service) parseGroupVolumes(volumeIDs []string) ([]volume.ID, error) {
	if len(volumeIDs) == 0 {
		return nil, fault.New(fault.Invalid, "no source volume is given")
	}
	seen := map[volume.ID]bool{}
	var ids []volume.ID
	for _, raw := range volumeIDs {
		id, err := s.parseVolumeID(raw)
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
func (s *Service) lockGroup(what string, id volume.GroupID, volumes []volume.ID) op.Runner {
	return s.change(op.Spec{What: what, Keys: []string{"snapshot " + id.Member()}}, volumes...)
}

// group is the stored state of a group snapshot.
type group struct {
	id      volume.GroupID
	record  groupRecord
	claims  claims
	created time.Time
	// members are the snapshots that still exist.
	members []volume.SnapshotID
}

// group converts g to the exported type.
func (g *group) group() volume.Group {
	r := volume.Group{ID: g.id.String(), Created: g.created}
	for _, id := range g.members {
		r.Snapshots = append(r.Snapshots, volume.Snapshot{
			ID: id.String(), VolumeID: id.Volume.String(), GroupID: r.ID, Created: g.created,
			SizeBytes: g.claims.of(id.Volume.Component, g.record.Members[id.Volume.Component].Bytes),
		})
	}
	slices.SortFunc(r.Snapshots, func(a, b volume.Snapshot) int { return strings.Compare(a.ID, b.ID) })
	return r
}

// missingMember returns the first member that no longer exists, if any.
func (g *group) missingMember() (volume.SnapshotID, bool) {
	for _, volume := range slices.Sorted(maps.Keys(g.record.Members)) {
		if id := groupSnapshotID(g.id, volume); !slices.Contains(g.members, id) {
			return id, true
		}
	}
	return volume.SnapshotID{}, false
}

func (s *Service) takeGroup(ctx context.Context, id volume.GroupID, name string, volumes []volume.ID) (*group, error) {
	p, err := s.pool(id.Pool)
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
	records := make([]*record, len(volumes))
	for i, v := range volumes {
		if _, records[i], err = s.load(ctx, v, usable); err != nil {
			return nil, err
		}
	}
	return s.newGroup(ctx, p, id, name, records)
}

// newGroup takes the snapshots atomically.
func (s *Service) newGroup(ctx context.Context, p *pool, id volume.GroupID, name string, records []*record) (*group, error) {
	g := &group{id: id, record: groupRecord{Name: name, Members: map[string]groupMember{}}, claims: claims{}, created: time.Now().UTC()}
	var names []string
	var needed int64
	for _, rec := range records {
		needed += snapshotBytes(rec.dataset)
		g.record.Members[rec.id.Component] = groupMember{UUID: rec.uuid, Bytes: rec.sizeBytes}
		g.claims.addClaim(rec.id.Component, rec)
		names = append(names, rec.dataset.Name+"@"+id.Member())
	}
	marks, err := g.record.settings(g.created, g.claims)
	if err != nil {
		return nil, err
	}
	spec := zfs.SnapshotSpec{Names: names, Properties: marks}
	err = s.withRoom(ctx, func() error { return s.snapshotOrFind(ctx, spec) }, needsBytes(p, needed))
	if errors.Is(err, zfs.ErrExists) {
		return s.indexExistingGroup(ctx, p, id, records)
	}
	if err != nil {
		return nil, wrapZFSError(err, "take group snapshot %s", id)
	}
	for _, rec := range records {
		member := groupSnapshotID(id, rec.id.Component)
		p.index.addSnapshot(member, location{dataset: rec.dataset.Name, uuid: rec.uuid, group: id.Component})
		g.members = append(g.members, member)
	}
	return g, nil
}

// settings returns the properties of the member snapshots. They are identical for all
// members, because one command creates them.
func (g groupRecord) settings(created time.Time, c claims) ([]zfs.Setting, error) {
	name, err := json.Marshal(g.Name)
	if err != nil {
		return nil, err
	}
	raw, err := json.Marshal(g)
	if err != nil {
		return nil, err
	}
	if len(raw) > maxProperty {
		return nil, fault.New(fault.Invalid, "a group of %d volumes is too large: its member list needs %d bytes and the limit is %d bytes; split the volumes into several groups",
			len(g.Members), len(raw), maxProperty)
	}
	return c.appendTo([]zfs.Setting{
		{Name: volume.PropName, Value: string(name)},
		{Name: volume.PropCreated, Value: created.Format(time.RFC3339Nano)},
		{Name: volume.PropGroup, Value: string(raw)},
	})
}

// checkGroupNameFree returns an error if a group in another pool has the same name.
func (s *Service) checkGroupNameFree(ctx context.Context, id volume.GroupID) error {
	for _, name := range s.names() {
		other := volume.GroupID{Pool: name, Component: id.Component}
		p, err := s.pool(name)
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
func (s *Service) checkSameGroup(ctx context.Context, p *pool, g *group, volumes []volume.ID) error {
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
		at, _, err := p.index.snapshot(p.Name, groupSnapshotID(g.id, v.Component))
		if err != nil {
			return err
		}
		if at.dataset == p.dataset(v.Component) {
			continue
		}
		if _, _, err := s.load(ctx, v, usable); err == nil {
			return fault.New(fault.Exists, "group snapshot %s exists for a deleted volume that was also named %s: choose another name, or delete the old group snapshot first", g.id, v)
		} else if fault.Kind(err) != fault.NotFound {
			return err
		}
	}
	return nil
}

// readIndexedGroup reads a group snapshot. It returns nil if the group is not in the index.
// Reading one member from ZFS is enough, because each member describes the whole group. The
// last argument lists the volumes that the caller has already locked.
func (s *Service) readIndexedGroup(ctx context.Context, p *pool, id volume.GroupID, locked []volume.ID) (*group, error) {
	members, err := p.index.members(p.Name, id.Component)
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
		if n.err != nil {
			return nil, n.err
		}
		if n.group != nil && n.groupID() == id {
			return &group{id: id, record: *n.group, claims: readClaims(n.dataset), created: n.created, members: slices.Collect(maps.Keys(members))}, nil
		}
	}
	return nil, nil
}

func bySnapshotID(a, b volume.SnapshotID) int { return strings.Compare(a.String(), b.String()) }

// indexExistingGroup indexes and returns a group that exists in ZFS but not in the index,
// for example after an interrupted call.
func (s *Service) indexExistingGroup(ctx context.Context, p *pool, id volume.GroupID, records []*record) (*group, error) {
	var volumes []volume.ID
	for _, r := range records {
		volumes = append(volumes, r.id)
		member := groupSnapshotID(id, r.id.Component)
		n, err := s.readAt(ctx, p, member, r.dataset.Name)
		if err != nil {
			return nil, err
		}
		if n != nil {
			p.index.addSnapshot(member, locationOf(n))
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
func (s *Service) GetGroup(ctx context.Context, groupID string, snapshotIDs []string) (volume.Group, error) {
	id, err := s.parseGroup(groupID)
	if err != nil {
		return volume.Group{}, err
	}
	return op.Get(ctx, s.read("GetVolumeGroupSnapshot", id.Pool), func(ctx context.Context) (volume.Group, error) {
		p, err := s.pool(id.Pool)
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
		return g.group(), nil
	})
}

// parseGroup parses a group id and checks that its pool is configured.
func (s *Service) parseGroup(id string) (volume.GroupID, error) {
	g, err := volume.ParseGroupID(id)
	if err != nil {
		return g, err
	}
	return g, s.checkPoolOf("group snapshot", g, g.Pool)
}

// checkMembers returns an error if snapshotIDs is not empty and differs from the group's
// members.
func (g *group) checkMembers(snapshotIDs []string) error {
	if len(snapshotIDs) == 0 {
		return nil
	}
	var have []string
	for volume := range g.record.Members {
		have = append(have, groupSnapshotID(g.id, volume).String())
	}
	slices.Sort(have)
	if want := slices.Sorted(slices.Values(snapshotIDs)); !slices.Equal(have, want) {
		return fault.New(fault.Invalid, "snapshot_ids are not the members of group snapshot %s: the members are %s", g.id, strings.Join(have, ", "))
	}
	return nil
}
