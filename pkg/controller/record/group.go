package record

import (
	"encoding/json"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Group describes a whole group snapshot. The record is stored on every snapshot in
// the group.
type Group struct {
	// Name is the name that the orchestrator gave.
	Name string `json:"name"`
	// Members describes the source volumes. The map key is the component of the volume's ID.
	Members map[string]GroupMember `json:"members"`
}

// GroupMember describes a source volume at the time of the group snapshot.
type GroupMember struct {
	UUID  string `json:"uuid"`
	Bytes int64  `json:"bytes"`
}

// Settings returns the properties of the member snapshots. They are identical for all
// members, because one command creates them.
func (g Group) Settings(created time.Time, c Claims) ([]zfs.Setting, error) {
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
	return c.AppendTo([]zfs.Setting{
		{Name: volume.PropName, Value: string(name)},
		{Name: volume.PropCreated, Value: created.Format(time.RFC3339Nano)},
		{Name: volume.PropGroup, Value: string(raw)},
	})
}

// GroupSnapshotID returns the ID of one snapshot in group g. vol is the component of the source
// volume's ID.
func GroupSnapshotID(g volume.GroupID, vol string) volume.SnapshotID {
	return volume.SnapshotID{Volume: volume.ID{Pool: g.Pool, Component: vol}, Component: g.Member()}
}
