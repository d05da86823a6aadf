package record

import (
	"encoding/json"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// TrashMark is the value of volume.PropDeleted. The tombstones with this mark form the trash.
// The mark has no effect on a live volume.
type TrashMark struct {
	At time.Time `json:"at"`
	// Until is zero if the volume never expires.
	Until time.Time `json:"until"`
	// IsClaimed is true once a new claim has found the volume in the trash.
	IsClaimed bool `json:"claimed,omitempty"`
	// Reason is empty in a mark from before version 0.7.0.
	Reason TrashReason `json:"reason,omitempty"`
}

// TrashReason says why a volume is in the trash. Commands print it.
type TrashReason string

// These values are stored.
const (
	// WasDeleted means that the orchestrator has deleted the volume.
	WasDeleted TrashReason = "deleted"
	// WasReplaced means that an exchange has given the volume's ID to other data.
	WasReplaced TrashReason = "replaced"
	// WasDiscarded means that a user has given up a restored copy.
	WasDiscarded TrashReason = "discarded"
)

// Setting returns the property that stores m.
func (m TrashMark) Setting() (zfs.Setting, error) { return jsonSetting(volume.PropDeleted, m) }

// ReadTrashMark returns nil if d has no mark. A damaged mark has zero times and never expires.
func ReadTrashMark(d zfs.Dataset) *TrashMark {
	raw, marked := d.Own(volume.PropDeleted)
	if !marked {
		return nil
	}
	var m TrashMark
	if json.Unmarshal([]byte(raw), &m) != nil {
		return &TrashMark{}
	}
	return &m
}

// IsGuarded reports whether a claim may need this deleted volume. A backup makes no difference, because it can lack
// the last writes.
func (r *Volume) IsGuarded() bool {
	isClaimed := r.Trash != nil && r.Trash.IsClaimed
	return r.MayRebind() || isClaimed
}

// ImportSnapshot is the short name of the safety snapshot of an import.
const ImportSnapshot = "tarn-import"

// HasOpenImport reports whether the volume's import can still be undone. Such a volume always goes into the trash, and
// does not expire there, because a GitOps tool can delete its claim in order to change the class.
func (r *Volume) HasOpenImport() bool {
	_, exists := r.Dataset.Own(volume.PropImport)
	return exists
}

// Retention is how long a volume must stay in the trash after its deletion.
type Retention struct {
	Time time.Duration
	// IsDefault is true if nobody has asked for a time. IsUnknown is true if the stored request is too damaged to show one.
	IsDefault, IsUnknown bool
}

// Retention returns the volume's own time, or else the host's default. It reads the request itself, because r.Params
// can be empty if another property is damaged.
func (r *Volume) Retention(byDefault time.Duration) Retention {
	if ReadOwner(r.Dataset).Pod != "" { // only an ephemeral volume belongs to a pod
		return Retention{}
	}
	stored, ok := readJSON[Request](r.Dataset, volume.PropRequest)
	if !ok {
		return Retention{IsUnknown: true}
	}
	if stored.Parameters[class.ParamEphemeral] == "true" {
		return Retention{}
	}
	if d, _ := input.Duration(stored.Parameters[class.ParamKeepDeleted]); d > 0 {
		return Retention{Time: d}
	}
	p, err := class.FromCanonical(stored.Parameters)
	if err != nil || p.Protocol == "" {
		return Retention{IsUnknown: true}
	}
	return Retention{Time: p.TimeInTrash(r.MayRebind(), byDefault), IsDefault: !p.HasKeepDeleted() && !r.MayRebind()}
}

// WithKeepDeleted returns the volume's stored request with another time in the trash.
func (r *Volume) WithKeepDeleted(d time.Duration) (zfs.Setting, error) {
	changed := r.Request
	changed.Parameters = class.Merge(changed.Parameters, map[string]string{class.ParamKeepDeleted: d.String()})
	return jsonSetting(volume.PropRequest, changed)
}
