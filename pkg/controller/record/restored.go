package record

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// Restored is the value of volume.PropRestored.
type Restored struct {
	// Backup is the ID of the backup from which the volume was made, or empty.
	Backup string `json:"backup"`
	// Predecessors starts with the UUID of that backup's volume, and continues with the other volumes that this one replaces.
	Predecessors []string `json:"predecessors"`
}

// maxPredecessors keeps the property below maxProperty.
const maxPredecessors = 100

// Setting returns the property that stores r.
func (r Restored) Setting() (zfs.Setting, error) {
	r.Predecessors = r.Predecessors[:min(len(r.Predecessors), maxPredecessors)]
	return jsonSetting(volume.PropRestored, r)
}

// Replacing returns r with further predecessors.
func (r Restored) Replacing(uuids ...string) Restored {
	for _, uuid := range uuids {
		if volume.ValidUUID(uuid) && !slices.Contains(r.Predecessors, uuid) {
			r.Predecessors = append(slices.Clip(r.Predecessors), uuid)
		}
	}
	return r
}

// ReadRestored returns the zero value if the property is missing or invalid.
func ReadRestored(d zfs.Dataset) (r Restored) {
	if raw, _ := d.Own(volume.PropRestored); json.Unmarshal([]byte(raw), &r) != nil {
		return Restored{}
	}
	return r
}

// ScratchID returns the UUID in the name of a temporary snapshot or dataset of a backup or a restore.
func (l Layout) ScratchID(name string) (id string, isScratch bool) {
	prefixes := []string{l.Dataset(IncomingDir + "/" + BackupPrefix), l.Dataset(IncomingDir + "/" + RestorePrefix)}
	if dataset, _, isSnapshot := zfs.CutSnapshot(name); isSnapshot {
		prefixes = []string{dataset + "@" + BackupPrefix}
	}
	for _, prefix := range prefixes {
		if id, ok := strings.CutPrefix(name, prefix); ok && volume.ValidUUID(id) {
			return id, true
		}
	}
	return "", false
}
