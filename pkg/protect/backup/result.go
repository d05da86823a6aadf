package backup

import (
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Result is the answer of each command. Commands print its rows as JSON, so their fields must stay compatible.
type Result struct {
	Backups []Row `json:"backups"`
	// Failures lists the volumes and targets for which the command has failed.
	Failures []string `json:"failures,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// Row describes a backup, and what the command did with it.
type Row struct {
	ID     string `json:"id"`
	Target string `json:"target"`
	catalog.Entry
	// Origin is the value for --installation that selects the backup. A run omits it.
	Origin string `json:"origin,omitempty"`
	// CurrentVolume is the ID that a restore gives the volume. It is empty unless a rebind has changed the ID since the last backup.
	CurrentVolume string `json:"currentVolume,omitempty"`
	// ReadBack is the time since which verifications have downloaded all of the backup's data, or zero. A run and a restore omit it.
	ReadBack time.Time `json:"readBack,omitzero"`
	// Discarded is true if a user has discarded the volume. A run and a restore omit it.
	Discarded bool `json:"discarded,omitempty"`
	// Unchanged is true if a run did not have to read the volume.
	Unchanged bool `json:"unchanged,omitempty"`
	// Restored is the volume that a restore has made.
	Restored *record.Recoverable `json:"restored,omitempty"`
	// Lost names the files or the ranges that a salvage has omitted from that volume.
	Lost volume.Missing `json:"lost,omitzero"`
}

func (r *Result) add(t *targetState, e catalog.Entry) *Row {
	r.Backups = append(r.Backups, Row{ID: e.ID(), Target: t.Name, Entry: e})
	return &r.Backups[len(r.Backups)-1]
}

func (r *Result) fail(err error) {
	if err != nil {
		r.Failures = append(r.Failures, err.Error())
	}
}

func (r *Result) warn(text string) {
	if text != "" {
		r.Warnings = append(r.Warnings, text)
	}
}
