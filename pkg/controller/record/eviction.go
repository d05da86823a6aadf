package record

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// Eviction is the value of volume.PropEvicted. It keeps the next claim from starting on an empty volume.
type Eviction struct {
	Volume       string       `json:"volume"`
	Owner        volume.Owner `json:"owner"`
	Tenure       Tenure       `json:"tenure"`
	Deleted      time.Time    `json:"deleted"`
	Predecessors []string     `json:"predecessors,omitempty"`
}

// EvictionSetting returns the property of IncomingDir for a volume with a trash mark.
func (r *Volume) EvictionSetting() (zfs.Setting, error) {
	uuid := r.UUID
	if !volume.ValidUUID(uuid) {
		uuid = volume.NewUUID()
	}
	return jsonSetting(volume.PropEvicted+uuid, Eviction{r.ID.String(), ReadOwner(r.Dataset), r.Tenure(), r.Trash.At, ReadRestored(r.Dataset).Predecessors})
}

// ReadEvictions returns the valid evictions on IncomingDir by UUID.
func ReadEvictions(incoming zfs.Dataset) map[string]Eviction {
	all := map[string]Eviction{}
	for _, name := range incoming.OwnPropertyNames(volume.PropEvicted) {
		var e Eviction
		if raw, _ := incoming.Own(name); json.Unmarshal([]byte(raw), &e) == nil {
			all[strings.TrimPrefix(name, volume.PropEvicted)] = e
		}
	}
	return all
}
