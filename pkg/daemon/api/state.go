package api

import (
	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/status"
)

// GetSummary describes the daemon's configuration, on SummarySocket.
const GetSummary admin.Method[admin.None, admin.None, config.Summary] = "config/summary"

// GetState returns the daemon's part of a bug report, on SummarySocket.
const GetState admin.Method[admin.None, admin.None, DaemonState] = "daemon/state"

// DaemonState is the part of a bug report that only the running daemon has.
type DaemonState struct {
	Version string `json:"version"`
	// Config is YAML. It has the paths of keys, but no keys.
	Config     string      `json:"config"`
	Log        string      `json:"log"`
	Children   []run.Child `json:"children"`
	Goroutines string      `json:"goroutines"`
}

// GetProblems returns the problems of a running daemon, on SummarySocket. A router omits those of its hosts.
const GetProblems admin.Method[admin.None, admin.None, []status.Problem] = "daemon/problems"
