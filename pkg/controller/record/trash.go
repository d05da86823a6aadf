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

// Retention returns how long the volume must stay in the trash after its deletion. The second
// result is false if the stored request is too damaged to show that. Retention reads the request
// itself, because r.Params can be empty if another property is damaged.
func (r *Volume) Retention() (time.Duration, bool) {
	if ReadOwner(r.Dataset).Pod != "" { // only an ephemeral volume belongs to a pod
		return 0, true
	}
	stored, ok := readJSON[Request](r.Dataset, volume.PropRequest)
	if !ok {
		return 0, false
	}
	if stored.Parameters[class.ParamEphemeral] == "true" {
		return 0, true
	}
	if d, _ := input.Duration(stored.Parameters["keepDeleted"]); d > 0 {
		return d, true
	}
	p, err := class.FromCanonical(stored.Parameters)
	isKnown := err == nil && p.Protocol != ""
	if isKnown && r.MayRebind() {
		return class.KeepForRebind, true
	}
	return 0, isKnown
}
