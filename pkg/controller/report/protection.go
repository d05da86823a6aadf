package report

import "github.com/tarn-csi/tarn/pkg/volume"

// Protection is one row of `tarn protect`. A parameter that is off is empty.
type Protection struct {
	Owner       volume.Owner `json:"owner"`
	Volume      string       `json:"volume"`
	UUID        string       `json:"uuid"`
	Snapshots   string       `json:"snapshots"`
	Backup      string       `json:"backup"`
	Backups     string       `json:"backups"`
	Rebind      bool         `json:"rebind"`
	LocalAccess bool         `json:"localAccess,omitempty"`
	// KeepDeleted is empty from a host of version 0.6.0, which ignores that parameter here.
	KeepDeleted string `json:"keepDeleted,omitempty"`
	Warning     string `json:"warning,omitempty"`
}
