package record

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Restored is the value of volume.PropRestored.
type Restored struct {
	// Backup is the ID of the backup from which the volume was made, or empty.
	Backup string `json:"backup"`
	// Predecessors starts with the UUID of that backup's volume, and continues with the other volumes that this one replaces.
	Predecessors []string `json:"predecessors"`
	// Retired lists the volumes that exchanges have taken from the claim since version 0.7.0, the most recent first.
	Retired []Retirement `json:"retired,omitempty"`
	Use
}

// Retirement records that an exchange has replaced a volume. It lets the backups of that volume expire.
type Retirement struct {
	UUID string    `json:"uuid"`
	At   time.Time `json:"at"`
	// Number is that of the volume's last choice. A higher one shows that a claim has got the volume back.
	Number uint64 `json:"number,omitempty"`
}

// maxRetired keeps the property below maxProperty. The backups of any earlier volumes stay.
const maxRetired = 10

// Retiring returns r with the retirements of the volume out, and with that of out itself. uuid is that of r's volume.
func (r Restored) Retiring(out *Volume, uuid string, at time.Time) Restored {
	earlier := slices.DeleteFunc(ReadRestored(out.Dataset).Retired, func(other Retirement) bool { return other.UUID == uuid })
	r.Retired = append([]Retirement{{UUID: out.UUID, At: at.UTC().Truncate(time.Second), Number: out.Choice().Number}}, earlier...)
	r.Retired = r.Retired[:min(len(r.Retired), maxRetired)]
	return r
}

// Use shows whether a volume has served its claim. Version 0.4.0 neither sets nor keeps it, so the zero value proves nothing.
type Use struct {
	// CopyOf is the time of the backup from which the volume was made, or that of the first one for a copy of an unused copy.
	CopyOf time.Time `json:"copyOf,omitzero"`
	// SalvageOf takes the place of CopyOf if that backup was damaged. Without CopyOf, version 0.5.0 ranks the volume below
	// all backups, and so does not give it to a claim.
	SalvageOf time.Time `json:"salvageOf,omitzero"`
	// Original is the UUID of the volume that wrote the data. Only a copy of an unused copy has it.
	Original string `json:"original,omitempty"`
	// TrialClaim is the claim that --as has named, and TrialOf the UUID of the volume whose backup it has got.
	// A restore of such a copy from its own backups keeps both.
	TrialClaim string `json:"trialClaim,omitempty"`
	TrialOf    string `json:"trialOf,omitempty"`
	// IsUnused is true from a restore until the first publication.
	IsUnused bool `json:"unused,omitempty"`
	// IsImported is true for an unused copy whose data is from another claim, or may be from another installation.
	IsImported bool `json:"imported,omitempty"`
	// Last is the last time at which a node got or lost access. Only a volume with predecessors or rebind has it.
	// A new claim counts as a use too.
	Last time.Time `json:"lastUse,omitzero"`
	// LacksFiles is true if the restore has left out files.
	LacksFiles bool `json:"lacksFiles,omitempty"`
}

// IsSalvaged reports whether the volume was made from what was left of a damaged backup.
func (u Use) IsSalvaged() bool { return !u.SalvageOf.IsZero() }

// DataTime returns CopyOf or SalvageOf.
func (u Use) DataTime() time.Time { return cmp.Or(u.CopyOf, u.SalvageOf) }

// RestoredBookmark marks the state of a volume at the end of its restore.
const RestoredBookmark = "tarn-restored"

// WrittenSinceRestore is the property with the bytes that have changed since the RestoredBookmark.
const WrittenSinceRestore = "written#" + RestoredBookmark

// Use returns the stored value, corrected for a volume that is published or that a claim has taken.
func (r *Volume) Use(now time.Time) Use {
	u := ReadRestored(r.Dataset).Use
	if len(r.Publications) > 0 {
		u.IsUnused, u.Last = false, now.UTC()
	}
	u.IsUnused, u.LacksFiles = u.IsUnused && r.Assignment().Turn == 0 && r.Choice().Number == 0, r.MissingFiles() != ""
	u.IsImported = u.IsImported && u.IsUnused
	return u
}

// UseSettings returns the property that records a use, or nil if no later claim can need it.
func (r *Volume) UseSettings(now time.Time) ([]zfs.Setting, error) {
	restored := ReadRestored(r.Dataset)
	if len(restored.Predecessors) == 0 && !r.Policy.Rebind {
		return nil, nil
	}
	restored.IsUnused, restored.IsImported, restored.Last = false, false, now.UTC()
	s, err := restored.Setting()
	return []zfs.Setting{s}, err
}

// maxPredecessors keeps the property below maxProperty, also within a Note.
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
func ReadRestored(d zfs.Dataset) Restored {
	r, _ := readJSON[Restored](d, volume.PropRestored)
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
