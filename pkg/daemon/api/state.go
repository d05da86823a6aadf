package api

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/diagnose/bugreport"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
	"github.com/tarn-csi/tarn/pkg/status"
)

// GetConfig describes the daemon's configuration, on SummarySocket.
const GetConfig admin.Method[admin.None, admin.None, config.Summary] = "config/summary"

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

// Parts returns the files for a state, or for the error with which reading it has failed.
func (state DaemonState) Parts(err error) []bugreport.Part {
	if err != nil {
		return []bugreport.Part{bugreport.Text("daemon/tarn.log", "", err)}
	}
	return []bugreport.Part{
		bugreport.Text("daemon/tarn.log", state.Log, nil),
		bugreport.Text("daemon/version.txt", state.Version+"\n", nil),
		bugreport.Text("daemon/config.yaml", state.Config, nil),
		bugreport.Text("daemon/goroutines.txt", state.Goroutines, nil),
		bugreport.JSON("daemon/children.json", func(context.Context) ([]run.Child, error) { return state.Children, nil }),
	}
}

// GetProblems returns the problems of a running daemon, on SummarySocket. A router omits those of its hosts.
const GetProblems admin.Method[admin.None, admin.None, []status.Problem] = "daemon/problems"

// GetRoutes returns the route of each pool of a router, on SummarySocket.
const GetRoutes admin.Method[admin.None, admin.None, map[string]hosts.Route] = "router/routes"
