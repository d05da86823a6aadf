package record

import (
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Former holds the facts about a volume that remain true for its replica. The UUID, the
// publications, the source and the marks for content and trash describe only the original.
type Former struct {
	Name   string
	Params class.Params
	Caps   []string
	// Policy and PolicyErr are results of ReadPolicy.
	Policy     class.Policy
	PolicyErr  error
	owner      volume.Owner
	claims     Claims
	savepoints []Savepoint
	// uuid is that of the original.
	uuid string
	// CreatedBytes is the size before any expansion, or -1.
	CreatedBytes int64
}

// ReadFormer returns nil unless d has the readable request of a volume of its type.
func ReadFormer(d zfs.Dataset) *Former {
	stored, ok := readJSON[Request](d, volume.PropRequest)
	if !ok || len(stored.Capabilities) == 0 {
		return nil
	}
	p, err := class.FromCanonical(stored.Parameters)
	if err != nil || DatasetType(p.Protocol) != d.Type() {
		return nil
	}
	size, _ := d.Own(volume.PropSize)
	v := &Former{Params: p, Caps: stored.Capabilities, owner: ReadOwner(d), claims: ReadClaims(d), CreatedBytes: class.ParseBytes(size)}
	v.Policy, _, v.PolicyErr = ReadPolicy(d)
	v.savepoints, v.uuid = ReadSavepoints(d).Kept, UUIDOf(d)
	if p.Ephemeral {
		v.Params.Ephemeral, v.owner = false, volume.Owner{}
	}
	v.Name, _ = readJSON[string](d, volume.PropName)
	return v
}

var datasetTypes = map[volume.Kind]zfs.Type{volume.Filesystem: zfs.Filesystem, volume.Disk: zfs.Volume}

// DatasetType returns the type of dataset that a protocol serves, or "" for an unknown protocol.
func DatasetType(protocol string) zfs.Type { return datasetTypes[volume.KindOf(protocol)] }

// Settings returns the properties that a volume with the given name keeps from the former volume.
func (v *Former) Settings(name string) ([]zfs.Setting, error) {
	o := v.owner
	if name != v.Name {
		o.Volume = "" // that PersistentVolume refers to the ID of the original
	}
	policy, err := PolicySettings(v.Policy, time.Now())
	if err != nil {
		return nil, err
	}
	list := append(OwnerSettings(o), policy...)
	if o.Claim != "" && (v.Policy.Rebind || v.Policy.Backup != "") { // the replica is the claim's data only once a pod uses it
		s, err := Restored{Use: Use{IsUnused: true, IsImported: true}}.Replacing(v.uuid).Setting()
		if err != nil {
			return nil, err
		}
		list = append(list, s)
	}
	if len(v.savepoints) > 0 { // the replica has these snapshots too
		s, err := Savepoints{Kept: v.savepoints}.Setting()
		if err != nil {
			return nil, err
		}
		list = append(list, s)
	}
	return v.claims.AppendTo(list)
}

// IsIdleReplica reports whether d is a received volume that this host has not published.
func IsIdleReplica(d zfs.Dataset) bool {
	return d.IsReceived(volume.PropName) && len(d.LocalPrefix(volume.PropNode)) == 0
}
