// Package overview has the data and the text of `tarn status`. It reads nothing. The kubectl plugin prints the same
// text, so the package also builds for macOS and Windows.
package overview

import "time"

// Overview is the output of `tarn status`. Its JSON fields must stay compatible.
type Overview struct {
	// Problems is sorted with the worst first.
	Problems []Problem  `json:"problems"`
	Hosts    []HostRow  `json:"hosts"`
	Pools    []PoolRow  `json:"pools"`
	Claims   Protection `json:"claims"`
	// Replacements lists the copies that wait for their exchange.
	Replacements []Replacement `json:"replacements,omitempty"`
}

// Problem is a status.Problem of a host, or of the router if Host is empty.
type Problem struct {
	Host     string `json:"host,omitempty"`
	Severity string `json:"severity"`
	Reason   string `json:"reason"`
	Summary  string `json:"summary"`
	Message  string `json:"message"`
}

// HostRow describes a host.
type HostRow struct {
	Name     string    `json:"name"`
	Version  string    `json:"version,omitempty"`
	Error    string    `json:"error,omitempty"`
	Targets  []string  `json:"targets,omitempty"`
	Restores []Restore `json:"restores,omitempty"`
}

// Restore describes a detached restore that runs, or whose result no command has fetched.
type Restore struct {
	Command  string    `json:"command"`
	Began    time.Time `json:"began"`
	Ended    time.Time `json:"ended,omitzero"`
	Progress Progress  `json:"progress"`
}

// Replacement is a restored copy that waits to replace the data of a volume.
type Replacement struct {
	Claim  string `json:"claim,omitempty"`
	Volume string `json:"volume"`
	Copy   string `json:"copy"`
}

// Progress is the last progress report of a restore.
type Progress struct {
	Done  int    `json:"done"`
	Total int    `json:"total"`
	Text  string `json:"text,omitempty"`
}

// PoolRow describes a pool. It has only Name if the pool's host has not answered.
type PoolRow struct {
	Name           string `json:"name"`
	Host           string `json:"host,omitempty"`
	State          string `json:"state,omitempty"`
	UsedBytes      int64  `json:"usedBytes"`
	AvailableBytes int64  `json:"availableBytes"`
	Volumes        int    `json:"volumes"`
	InTrash        int    `json:"inTrash"`
}

// Protection counts the volumes by the copies that exist. A schedule that has yet to run does not count, and
// neither does an ephemeral volume.
type Protection struct {
	Total         int `json:"total"`
	WithSnapshots int `json:"withSnapshots"`
	WithBackup    int `json:"withBackup"`
	WithStandby   int `json:"withStandby"`
}
