package report

import (
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// SnapshotEntry is one row of `tarn snapshots`. It also describes a bookmark for `tarn rollback`.
type SnapshotEntry struct {
	Owner  volume.Owner `json:"owner"`
	Volume string       `json:"volume"`
	// VolumeDeleted is true if the snapshot has outlived its volume.
	VolumeDeleted bool `json:"volumeDeleted"`
	// Name is the last part of Dataset, which is the full name in ZFS.
	Name    string `json:"name"`
	Dataset string `json:"dataset"`
	GUID    string `json:"guid"`
	Kind    string `json:"kind"`
	// ID is the CSI ID. Only KindTarn has an ID, a VolumeSnapshot or a group.
	ID             string                `json:"id,omitempty"`
	VolumeSnapshot record.SnapshotObject `json:"volumeSnapshot,omitzero"`
	Group          string                `json:"group,omitempty"`
	Created        time.Time             `json:"created"`
	// UsedBytes is the space that destroying only this snapshot would free. DataBytes is all the data
	// that it refers to.
	UsedBytes int64 `json:"usedBytes"`
	DataBytes int64 `json:"dataBytes"`
	// Clones has the ID of each clone that is a live volume of the pool, and otherwise its dataset.
	Clones []string `json:"clones"`
	Holds  int64    `json:"holds"`
}

// Values of SnapshotEntry.Kind.
const (
	// KindTarn is a snapshot that the orchestrator has requested.
	KindTarn = "tarn"
	// KindForeign is a snapshot of another tool.
	KindForeign = "foreign"
	// KindDeleted is a deleted snapshot that a clone or a hold still needs.
	KindDeleted = "deleted"
	// KindOrigin is the origin of a linked clone of the volume.
	KindOrigin = "origin"
	// KindCopy is the source of an unfinished full copy.
	KindCopy = "copy"
	// KindRound is the state of a volume that another host has or is receiving.
	KindRound = "round"
	// KindScheduled is a snapshot that the volume's schedule has taken.
	KindScheduled = "scheduled"
	// KindRebind is the state of a volume before a rebind.
	KindRebind = "rebind"
	// KindBackup is the source of a running backup.
	KindBackup = "backup"
	// KindBookmark is a bookmark of a backup or of another tool.
	KindBookmark = "bookmark"
)

// Label returns the name that users know: that of the VolumeSnapshot if it is recorded.
func (e SnapshotEntry) Label() string {
	if e.VolumeSnapshot.Name != "" {
		return e.VolumeSnapshot.Name
	}
	return e.Name
}

// IsRestorable reports whether users can get data back from the snapshot. The other kinds are Tarn's own bookkeeping.
func (e SnapshotEntry) IsRestorable() bool {
	return e.Kind == KindTarn || e.Kind == KindScheduled || e.Kind == KindRebind || e.Kind == KindForeign
}
