package record

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// StandbyPrefix precedes the driver's name in the mark of a standby. The result is not a valid driver
// name, so every version of Tarn refuses to serve that parent.
const StandbyPrefix = "standby of "

// Role describes the place of a parent dataset among the copies of its pool. A pool that has never
// been copied has the zero value.
type Role struct {
	// IsStandby is stored in the driver's mark.
	IsStandby bool `json:"-"`
	// Revision grows with each change of the role.
	Revision uint64 `json:"revision"`
	Lineage
	// Later is the lineage of the promoted copy for which this one has demoted itself.
	Later Lineage `json:"later,omitzero"`
	// Source is the GUID of the parent dataset that a standby follows. Host is the other host of the last round.
	Source string `json:"source,omitempty"`
	Host   string `json:"host,omitempty"`
	// SourceRevision is the last known Revision of the Source. It grows with each round.
	SourceRevision uint64 `json:"sourceRevision,omitempty"`
	// Round is the last round that a standby has begun. A sender that does not list it has gone back in time.
	Round string `json:"round,omitempty"`
	// IsAlone is true if an administrator has given up the other copies.
	IsAlone bool `json:"alone,omitempty"`
	// Mountpoint is the mount point that a standby gets when it becomes active.
	Mountpoint string `json:"mountpoint,omitempty"`
	// Synced is the start of the last complete round. An active pool counts only the rounds to its standing copy.
	Synced time.Time `json:"synced,omitzero"`
	// Shed is the time at which a full pool first gave up snapshots of rounds. A complete round to the standby clears it.
	Shed time.Time `json:"shed,omitzero"`
	// FinalRound names the last round of a migration. A standby accepts only the handover of that round.
	FinalRound string `json:"finalRound,omitempty"`
	// HasDiverged is true while a standby may have data that the active pool lacks.
	HasDiverged bool `json:"diverged,omitempty"`
	// Handover is set on a copy that a migration has demoted.
	Handover Handover `json:"handover,omitzero"`
}

// Lineage is the history that the copies of a pool share.
type Lineage struct {
	// ID is random, and is chosen before the first round.
	ID string `json:"id"`
	// Generation counts the promotions. Term counts the promotions and the migrations.
	Generation uint64 `json:"generation,omitempty"`
	Term       uint64 `json:"term,omitempty"`
	// Promotion is random, and distinguishes two promotions to the same generation. Version 0.3.0 omits it.
	Promotion string `json:"promotion,omitempty"`
	// GUIDs lists the ZFS pools that have had a copy.
	GUIDs []string `json:"guids,omitempty"`
	// Rounds lists the latest rounds to each other copy, oldest first.
	Rounds []string `json:"rounds,omitempty"`
}

// Handover names the ZFS pool that a migration has demoted, and the ZFS pool with all of its writes.
type Handover struct {
	From string `json:"from"`
	To   string `json:"to"`
	// Round is the final round. It is empty once the new host has confirmed the handover.
	Round string `json:"round,omitempty"`
}

// IsCopied reports whether the pool has ever been copied to another host.
func (l Lineage) IsCopied() bool { return l.ID != "" }

// Supersedes reports whether l is a later state of the same pool.
func (l Lineage) Supersedes(other Lineage) bool {
	return l.ID == other.ID && !l.Rivals(other) && cmp.Or(cmp.Compare(l.Generation, other.Generation), cmp.Compare(l.Term, other.Term)) > 0
}

// Rivals reports whether two copies were promoted independently to the same generation.
func (l Lineage) Rivals(other Lineage) bool {
	bothWerePromoted := l.Promotion != "" && other.Promotion != ""
	return bothWerePromoted && l.Generation == other.Generation && l.Promotion != other.Promotion
}

// With returns the lineage with the GUID of a ZFS pool added.
func (l Lineage) With(guid string) Lineage {
	if !slices.Contains(l.GUIDs, guid) {
		l.GUIDs = append(slices.Clone(l.GUIDs), guid)
	}
	return l
}

// Merge returns a lineage that includes the history of another copy.
func (l Lineage) Merge(other Lineage) Lineage {
	l.Generation, l.Term = max(l.Generation, other.Generation), max(l.Term, other.Term)
	for _, guid := range other.GUIDs {
		l = l.With(guid)
	}
	return l
}

// ReadRole returns the role of a parent dataset. IsStandby is valid even after an error.
func ReadRole(parent zfs.Dataset) (Role, error) {
	mark := ReadDriverMark(parent)
	r := Role{IsStandby: mark.Own && strings.HasPrefix(mark.Driver, StandbyPrefix)}
	if raw, stored := parent.Own(volume.PropRole); stored {
		if err := json.Unmarshal([]byte(raw), &r); err != nil {
			return r, fault.New(fault.Precondition, "invalid property %s on %s (%v): restore its value from `zpool history`", volume.PropRole, parent.Name, err)
		}
	}
	return r, nil
}

// Settings returns the properties that store the role. ZFS sets user properties together.
func (r Role) Settings(driver string) ([]zfs.Setting, error) {
	if r.IsStandby {
		driver = StandbyPrefix + driver
	}
	s, err := jsonSetting(volume.PropRole, r)
	return []zfs.Setting{DriverSetting(driver), s}, err
}
