package record

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Note is the value of volume.PropEvicted and volume.PropExpired. It keeps the next claim from silently starting on an
// empty or an older volume.
type Note struct {
	Volume       string       `json:"volume"`
	Owner        volume.Owner `json:"owner"`
	Assignment   Assignment   `json:"tenure"`
	Deleted      time.Time    `json:"deleted"`
	Predecessors []string     `json:"predecessors,omitempty"`
	Use          Use          `json:"use,omitzero"`
	Choice       Choice       `json:"choice,omitzero"`
	// Ended is when the volume left the trash. Version 0.4.0 does not store it.
	Ended time.Time `json:"ended,omitzero"`
}

// Note describes a volume that is leaving the trash now.
func (r *Volume) Note() Note {
	now := time.Now().UTC()
	return Note{r.ID.String(), ReadOwner(r.Dataset), r.Assignment(), r.Trash.At, ReadRestored(r.Dataset).Predecessors, r.Use(now), r.Choice(), now}
}

// NoteProperty returns the property of IncomingDir for a volume. kind is Evicted or Expired.
func NoteProperty(kind Place, uuid string) string {
	if kind == Expired {
		return volume.PropExpired + uuid
	}
	return volume.PropEvicted + uuid
}

// Setting returns the NoteProperty that stores n.
func (n Note) Setting(kind Place, uuid string) (zfs.Setting, error) {
	return jsonSetting(NoteProperty(kind, uuid), n)
}

// Covers reports whether n belongs to a later volume that replaces the volume of old, and all that this has replaced.
func (n Note) Covers(uuid string, old Note) bool {
	for earlier, number := range old.Choice.Replaces {
		if !n.Choice.Covers(earlier, Choice{Number: number}) {
			return false
		}
	}
	return n.Assignment.Cluster == old.Assignment.Cluster && n.Owner.HasClaimOf(old.Owner) && n.Choice.Covers(uuid, old.Choice)
}

// ReadNotes returns the valid notes of one kind on IncomingDir by UUID.
func ReadNotes(incoming zfs.Dataset, kind Place) map[string]Note {
	all, prefix := map[string]Note{}, NoteProperty(kind, "")
	for _, name := range incoming.OwnPropertyNames(prefix) {
		var n Note
		if raw, _ := incoming.Own(name); json.Unmarshal([]byte(raw), &n) == nil {
			if n.Ended.IsZero() {
				n.Ended = n.Deleted
			}
			all[strings.TrimPrefix(name, prefix)] = n
		}
	}
	return all
}
