package record

import (
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// These limits keep volume.PropSavepoints below maxProperty. MaxLabeled counts the savepoints that have a label.
const (
	MaxSavepoints = 100
	MaxLabeled    = 20
	MaxLabel      = 40
)

// TrashLabel is the label of a savepoint with the last state of a volume in the trash.
const TrashLabel = "tarn-trash"

// Savepoint is a snapshot that expires at a fixed time. A rebind or a user takes it. It has the name of a scheduled
// snapshot, so it is copied to a standby and destroyed with its volume like those.
type Savepoint struct {
	At    time.Time `json:"at"`
	Until time.Time `json:"until"`
	// Label is the name by which users know the snapshot. It is empty for that of a rebind.
	Label string `json:"label,omitempty"`
}

// Name returns the short name of the snapshot.
func (s Savepoint) Name() string { return ScheduledName(s.At) }

// Savepoints is the value of volume.PropSavepoints. An entry is stored before its snapshot is taken, and a rollback can
// destroy the snapshot, so it can be missing.
type Savepoints struct {
	// Kept is in the order of creation.
	Kept []Savepoint `json:"kept,omitempty"`
	// Last describes the last rebind.
	Last Saving `json:"last,omitzero"`
}

// Saving is the result of the attempt to take a savepoint. Routers of other versions read it as JSON.
type Saving struct {
	// Volume is the last part of the ID that the rebind has given the volume.
	Volume string `json:"volume"`
	// Savepoint is zero if the snapshot has not fitted. Failure then gives the reason.
	Savepoint Savepoint `json:"savepoint,omitzero"`
	Failure   string    `json:"failure,omitempty"`
}

// ReadSavepoints returns the zero value if the property is missing or invalid.
func ReadSavepoints(d zfs.Dataset) Savepoints {
	s, _ := readJSON[Savepoints](d, volume.PropSavepoints)
	return s
}

// Setting returns the property that stores s.
func (s Savepoints) Setting() (zfs.Setting, error) { return jsonSetting(volume.PropSavepoints, s) }

// Has reports whether a short name is that of a savepoint.
func (s Savepoints) Has(name string) bool {
	_, exists := s.Find(name)
	return exists
}

// Find returns the savepoint that has a short name.
func (s Savepoints) Find(name string) (Savepoint, bool) {
	if i := slices.IndexFunc(s.Kept, func(kept Savepoint) bool { return kept.Name() == name }); i >= 0 {
		return s.Kept[i], true
	}
	return Savepoint{}, false
}

// Without returns s without the savepoint that has a short name.
func (s Savepoints) Without(name string) Savepoints {
	s.Kept = slices.DeleteFunc(slices.Clone(s.Kept), func(kept Savepoint) bool { return kept.Name() == name })
	return s
}

// Saving returns the result of the rebind that has given the volume its ID, or the zero value.
func (r *Volume) Saving() Saving {
	if last := ReadSavepoints(r.Dataset).Last; last.Volume == r.ID.Component {
		return last
	}
	return Saving{}
}
