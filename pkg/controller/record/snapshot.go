package record

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Hidden snapshots are internal to the driver. Their names consist of one of these prefixes
// and a UUID. The leading dot prevents collisions with the names of CSI snapshots.
const (
	// DeletedPrefix marks a snapshot that was deleted through CSI but cannot be destroyed yet,
	// because it has a clone or a `zfs hold`.
	DeletedPrefix = ".deleted."
	// ClonePrefix marks a snapshot that the driver created in order to clone a volume. The
	// snapshot exists for as long as the clone does.
	ClonePrefix = ".clone."
	// CopyPrefix marks the temporary source snapshot of a full copy.
	CopyPrefix = ".copy."
	// RoundPrefix marks a snapshot that two hosts use to copy a pool. Only rounds and the deletion of
	// its volume destroy it.
	RoundPrefix = ".round."
	// BackupPrefix marks the temporary snapshot that a backup reads.
	BackupPrefix = ".backup."
)

// Snapshot holds the parsed properties of a ZFS snapshot.
type Snapshot struct {
	ID      volume.SnapshotID
	Dataset zfs.Dataset
	Bytes   int64
	Created time.Time
	Group   *Group
	// Err is set if the properties are invalid. Such a snapshot can only be listed and deleted.
	Err error
}

// ReadSnapshot parses the properties of a snapshot. It returns false unless volume.PropName
// is set on the snapshot itself. This excludes snapshots that other tools created.
func ReadSnapshot(id volume.SnapshotID, d zfs.Dataset) (*Snapshot, bool) {
	if _, marked := d.Own(volume.PropName); !marked {
		return nil, false
	}
	n := &Snapshot{ID: id, Dataset: d}
	n.Err = n.parse()
	return n, true
}

func (n *Snapshot) parse() error {
	broken := func(property string, err error) error {
		return fault.New(fault.Precondition, "snapshot %s: invalid property %s on %s (%v): correct it with `zfs set`",
			n.ID, property, n.Dataset.Name, err)
	}
	created, _ := n.Dataset.Own(volume.PropCreated)
	var err error
	if n.Created, err = time.Parse(time.RFC3339Nano, created); err != nil {
		return broken(volume.PropCreated, err)
	}
	if raw, member := n.Dataset.Own(volume.PropGroup); member {
		var g Group
		if err := json.Unmarshal([]byte(raw), &g); err != nil {
			return broken(volume.PropGroup, err)
		}
		m, ok := g.Members[n.ID.Volume.Component]
		if !ok {
			return broken(volume.PropGroup, fmt.Errorf("volume %s is not a member", n.ID.Volume))
		}
		n.Group, n.Bytes = &g, m.Bytes
		return nil
	}
	size, _ := n.Dataset.Own(volume.PropSize)
	if n.Bytes, err = strconv.ParseInt(size, 10, 64); err != nil {
		return broken(volume.PropSize, err)
	}
	return nil
}

// UUID returns the UUID of the snapshot's volume. It returns "" if n was read by listing the
// pool's snapshots, because that listing omits inherited properties such as the UUID.
func (n *Snapshot) UUID() string {
	v, _ := n.Dataset.Value(volume.PropUUID)
	return v
}

// GUID returns the ZFS identifier that a snapshot shares with its replicas.
func (n *Snapshot) GUID() string {
	v, _ := n.Dataset.Value("guid")
	return v
}

// ClaimedBytes returns the size that was requested for the snapshot's volume.
func (n *Snapshot) ClaimedBytes() int64 {
	key := sizeKey(n.Bytes)
	if n.Group != nil {
		key = n.ID.Volume.Component
	}
	return ReadClaims(n.Dataset).Of(key, n.Bytes)
}

// GroupID returns the ID of the snapshot's group. n.Group must not be nil.
func (n *Snapshot) GroupID() volume.GroupID {
	return volume.GroupID{Pool: n.ID.Volume.Pool, Component: volume.NameComponent(n.Group.Name)}
}

// Describe returns the snapshot as CSI calls report it.
func (n *Snapshot) Describe() volume.Snapshot {
	r := volume.Snapshot{ID: n.ID.String(), VolumeID: n.ID.Volume.String(), SizeBytes: n.ClaimedBytes(), Created: n.Created}
	if n.Group != nil {
		r.GroupID = n.GroupID().String()
	}
	return r
}

// SnapshotSettings returns the user properties of a new snapshot.
func SnapshotSettings(name string, r *Volume, now time.Time) ([]zfs.Setting, error) {
	encoded, err := json.Marshal(name)
	if err != nil {
		return nil, err
	}
	if len(encoded) > maxProperty {
		return nil, fault.New(fault.Invalid, "the snapshot's name is too long: it has %d bytes and the limit is %d", len(encoded), maxProperty)
	}
	claimed := Claims{}
	claimed.AddClaim(sizeKey(r.SizeBytes), r)
	return claimed.AppendTo([]zfs.Setting{
		{Name: volume.PropName, Value: string(encoded)},
		{Name: volume.PropSize, Value: strconv.FormatInt(r.SizeBytes, 10)},
		{Name: volume.PropCreated, Value: now.UTC().Format(time.RFC3339Nano)},
	})
}

// HiddenSnapshotSpec returns the spec for creating an internal snapshot. The spec includes
// the creation time as a property, because ZFS.Snapshots omits snapshots on which no
// property is set.
func HiddenSnapshotSpec(full string) zfs.SnapshotSpec {
	return zfs.SnapshotSpec{
		Names:      []string{full},
		Properties: []zfs.Setting{{Name: volume.PropCreated, Value: time.Now().UTC().Format(time.RFC3339Nano)}},
	}
}

// NeedsAdminKey reports whether the snapshot waits for a key that only an administrator can load.
func (n *Snapshot) NeedsAdminKey() bool {
	_, wrapped := n.Dataset.Value(volume.PropKey)
	return n.Dataset.KeyMissing() && !wrapped
}

// Request returns the parameters and capabilities that the snapshot inherits from its volume.
func (n *Snapshot) Request() (class.Params, []string, error) {
	var req Request
	raw, _ := n.Dataset.Value(volume.PropRequest)
	if err := json.Unmarshal([]byte(raw), &req); err != nil {
		return class.Params{}, nil, err
	}
	p, err := class.FromCanonical(req.Parameters)
	return p, req.Capabilities, err
}

// NewSnapshotDataset builds the zfs.Dataset value for a snapshot that was just created. This
// avoids reading the snapshot's properties back from ZFS.
func NewSnapshotDataset(name string, marks []zfs.Setting, uuid string) zfs.Dataset {
	properties := map[string]zfs.Property{volume.PropUUID: {Value: uuid, Source: "inherited"}}
	for _, m := range marks {
		properties[m.Name] = zfs.Property{Value: m.Value, Source: "local"}
	}
	return zfs.NewDataset(name, properties)
}
