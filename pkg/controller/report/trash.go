package report

import (
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// TrashEntry is one row of `tarn trash list`.
type TrashEntry struct {
	ID        string       `json:"id"`
	UUID      string       `json:"uuid"`
	Dataset   string       `json:"dataset"`
	Owner     volume.Owner `json:"owner"`
	Protocol  string       `json:"protocol"`
	SizeBytes int64        `json:"sizeBytes"`
	UsedBytes int64        `json:"usedBytes"`
	Deleted   time.Time    `json:"deleted,omitzero"`
	Expires   time.Time    `json:"expires,omitzero"`
	// Reason is empty if a version before 0.7.0 has moved the volume to the trash.
	Reason record.TrashReason `json:"reason,omitempty"`
	// LastBackup is the time of the volume's last backup, which may have been removed since. It is zero without one.
	LastBackup time.Time `json:"lastBackup,omitzero"`
	// Held is true if the dataset cannot be destroyed, because it has snapshots, clones or child
	// datasets.
	Held bool `json:"held"`
}

// Trash is the state of a pool's trash.
type Trash struct {
	Volumes int
	// FreeableBytes is the space that the trash gives up for new volumes.
	FreeableBytes int64
	// GuardedBytes is the further space that emptying the trash would free. It belongs to volumes with rebind.
	GuardedBytes int64 `json:",omitempty"`
	// Evicted counts the evictions since startup. Recent lists the latest ones.
	Evicted uint64
	Recent  []Eviction
}

// Eviction is a deleted volume that was destroyed early because its pool needed the space.
type Eviction struct {
	TrashEntry
	At time.Time
	// Snapshot is set if only the snapshot of a rebind was destroyed. The volume can then be live.
	Snapshot string `json:",omitempty"`
}
