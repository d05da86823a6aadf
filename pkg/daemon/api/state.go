package api

import (
	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/check"
	"github.com/tarn-csi/tarn/pkg/config"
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

// GetRouterState returns the findings of a running router, on SummarySocket.
const GetRouterState admin.Method[admin.None, admin.None, []check.Finding] = "router/state"
