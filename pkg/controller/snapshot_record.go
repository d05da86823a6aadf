package controller

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// Hidden snapshots are internal to the driver. Their names consist of one of these prefixes
// and a uuid. The leading dot prevents collisions with the names of CSI snapshots.
const (
	// deletedPrefix marks a snapshot that was deleted through CSI but cannot be destroyed yet,
	// because it has a clone or a `zfs hold`.
	deletedPrefix = ".deleted."
	// clonePrefix marks a snapshot that the driver created in order to clone a volume. The
	// snapshot exists for as long as the clone does.
	clonePrefix = ".clone."
	// copyPrefix marks the temporary source snapshot of a full copy.
	copyPrefix = ".copy."
)

// snapshot holds the parsed properties of a ZFS snapshot.
type snapshot struct {
	id      volume.SnapshotID
	dataset zfs.Dataset
	bytes   int64
	created time.Time
	group   *groupRecord
	// err is set if the properties are invalid. Such a snapshot can only be listed and deleted.
	err error
}

// readSnapshot parses the properties of a snapshot. It returns false unless volume.PropName
// is set on the snapshot itself. This excludes snapshots that other tools created.
func readSnapshot(id volume.SnapshotID, d zfs.Dataset) (*snapshot, bool) {
	if _, marked := d.Own(volume.PropName); !marked {
		return nil, false
	}
	n := &snapshot{id: id, dataset: d}
	n.err = n.parse()
	return n, true
}

func (n *snapshot) parse() error {
	broken := func(property string, err error) error {
		return fault.New(fault.Precondition, "snapshot %s: invalid property %s on %s (%v): correct it with `zfs set` or delete the snapshot",
			n.id, property, n.dataset.Name, err)
	}
	created, _ := n.dataset.Own(volume.PropCreated)
	var err error
	if n.created, err = time.Parse(time.RFC3339Nano, created); err != nil {
		return broken(volume.PropCreated, err)
	}
	if raw, member := n.dataset.Own(volume.PropGroup); member {
		var g groupRecord
		if err := json.Unmarshal([]byte(raw), &g); err != nil {
			return broken(volume.PropGroup, err)
		}
		m, ok := g.Members[n.id.Volume.Component]
		if !ok {
			return broken(volume.PropGroup, fmt.Errorf("volume %s is not a member", n.id.Volume))
		}
		n.group, n.bytes = &g, m.Bytes
		return nil
	}
	size, _ := n.dataset.Own(volume.PropSize)
	if n.bytes, err = strconv.ParseInt(size, 10, 64); err != nil {
		return broken(volume.PropSize, err)
	}
	return nil
}

// uuid returns the uuid of the snapshot's volume. It returns "" if n was read by listing the
// pool's snapshots, because that listing omits inherited properties such as the uuid.
func (n *snapshot) uuid() string {
	v, _ := n.dataset.Value(volume.PropUUID)
	return v
}

// guid returns the ZFS identifier that a snapshot shares with its replicas.
func (n *snapshot) guid() string {
	v, _ := n.dataset.Value("guid")
	return v
}

// claimedBytes returns the size that was requested for the snapshot's volume.
func (n *snapshot) claimedBytes() int64 {
	key := sizeKey(n.bytes)
	if n.group != nil {
		key = n.id.Volume.Component
	}
	return readClaims(n.dataset).of(key, n.bytes)
}

// locationOf returns the snapshot's index entry.
func locationOf(n *snapshot) location {
	dataset, _, _ := zfs.CutSnapshot(n.dataset.Name)
	at := location{dataset: dataset, uuid: n.uuid()}
	if n.group != nil {
		at.group = n.groupID().Component
	}
	return at
}

func (n *snapshot) groupID() volume.GroupID {
	return volume.GroupID{Pool: n.id.Volume.Pool, Component: volume.NameComponent(n.group.Name)}
}

// snapshot converts n to a Snapshot.
func (n *snapshot) snapshot() volume.Snapshot {
	r := volume.Snapshot{ID: n.id.String(), VolumeID: n.id.Volume.String(), SizeBytes: n.claimedBytes(), Created: n.created}
	if n.group != nil {
		r.GroupID = n.groupID().String()
	}
	return r
}

// snapshotSettings returns the user properties of a new snapshot.
func snapshotSettings(name string, r *record, now time.Time) ([]zfs.Setting, error) {
	encoded, err := json.Marshal(name)
	if err != nil {
		return nil, err
	}
	if len(encoded) > maxProperty {
		return nil, fault.New(fault.Invalid, "the snapshot's name is too long: it has %d bytes and the limit is %d", len(encoded), maxProperty)
	}
	claimed := claims{}
	claimed.addClaim(sizeKey(r.sizeBytes), r)
	return claimed.appendTo([]zfs.Setting{
		{Name: volume.PropName, Value: string(encoded)},
		{Name: volume.PropSize, Value: strconv.FormatInt(r.sizeBytes, 10)},
		{Name: volume.PropCreated, Value: now.UTC().Format(time.RFC3339Nano)},
	})
}

// hiddenSnapshotSpec returns the spec for creating an internal snapshot. The spec includes
// the creation time as a property, because ZFS.Snapshots omits snapshots on which no
// property is set.
func hiddenSnapshotSpec(full string) zfs.SnapshotSpec {
	return zfs.SnapshotSpec{
		Names:      []string{full},
		Properties: []zfs.Setting{{Name: volume.PropCreated, Value: time.Now().UTC().Format(time.RFC3339Nano)}},
	}
}

// needsAdminKey reports whether the snapshot waits for a key that only an administrator can load.
func (n *snapshot) needsAdminKey() bool {
	_, wrapped := n.dataset.Value(volume.PropKey)
	return n.dataset.KeyMissing() && !wrapped
}

// request returns the parameters and capabilities that the snapshot inherits from its volume.
func (n *snapshot) request() (class.Params, []string, error) {
	var req request
	raw, _ := n.dataset.Value(volume.PropRequest)
	if err := json.Unmarshal([]byte(raw), &req); err != nil {
		return class.Params{}, nil, err
	}
	p, err := class.FromCanonical(req.Parameters)
	return p, req.Capabilities, err
}
