package reassign

import (
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// Backup holds the facts about a Candidate that come from a repository.
type Backup struct {
	Standing Standing `json:"standing,omitempty"`
	// Installation is a name, or else identifies a cluster or host.
	Installation string `json:"installation,omitempty"`
	Host         string `json:"host,omitempty"`
	// Changed is the time of the first backup that has the newest data.
	Changed time.Time `json:"changed,omitzero"`
	// Saved is the time of the last backup that a volume in a pool has recorded. Missed is its record.Volume.MissedBackup.
	Saved  time.Time `json:"saved,omitzero"`
	Missed time.Time `json:"missed,omitzero"`
	// IsNamed is true if the backups have the name of the reader's installation.
	IsNamed bool `json:"named,omitempty"`
	// Data is the restic snapshot of the newest undamaged backup. Suspicion is its catalog.Entry.Suspicion.
	Data      string `json:"data,omitempty"`
	Suspicion string `json:"suspicion,omitempty"`
	// Skipped is the time of a newer, damaged backup. Ahead is that of a newer backup of another claim in the namespace.
	Skipped time.Time `json:"skipped,omitzero"`
	Ahead   time.Time `json:"ahead,omitzero"`
	// IsDamaged is true if all backups are damaged.
	IsDamaged bool `json:"damaged,omitempty"`
	// Lacks names the files that the newest backup lacks. A restored volume can lack files too.
	Lacks string `json:"lacks,omitempty"`
	// Loss is record.Evicted or record.Expired if a pool remembers the end of the volume, and Deleted the time of its deletion.
	Loss    record.Place `json:"loss,omitempty"`
	Deleted time.Time    `json:"deleted,omitzero"`
}

// Standing is the relation between a volume's backups and the installation that reads them.
type Standing string

// Routers of other versions read these values.
const (
	// Own backups have the reader's name, cluster or pool.
	Own Standing = "own"
	// Earlier backups have no name, and nothing shows that they are another installation's.
	Earlier Standing = "earlier"
	// Doubtful backups may be the reader's from before a rebuild, or another installation's.
	Doubtful Standing = "doubtful"
	// Concurrent backups are from a cluster that a host has seen alive beside the reader's.
	Concurrent Standing = "concurrent"
	// Foreign backups belong to another installation than that of a reader with a name.
	Foreign Standing = "foreign"
	// Unconfirmed data has no receipt.
	Unconfirmed Standing = "unconfirmed"
)

// IsUncertain reports whether a user must confirm that the backups are meant.
func (s Standing) IsUncertain() bool { return s == Doubtful || s == Concurrent }
