package app

import (
	"context"
	"errors"
	"path/filepath"
	"runtime/pprof"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/base/version"
	"github.com/tarn-csi/tarn/pkg/config"
)

// logTailBytes is how much of its log a daemon keeps for `tarn report`.
const logTailBytes = 1 << 20

const getState admin.Method[admin.None, admin.None, DaemonState] = "daemon/state"

// DaemonState is the part of a bug report that only the running daemon has.
type DaemonState struct {
	Version string `json:"version"`
	// Config is YAML. It has the paths of keys, but no keys.
	Config     string      `json:"config"`
	Log        string      `json:"log"`
	Children   []run.Child `json:"children"`
	Goroutines string      `json:"goroutines"`
}

// handleState answers QueryDaemon.
func (d *daemon) handleState(commands *admin.Server) {
	getState.Handle(commands, func(context.Context, admin.None, func(admin.None)) (DaemonState, error) {
		settings, err := yaml.Marshal(d.cfg)
		// Level 1 omits the arguments of functions, which could be parts of a key.
		var stacks strings.Builder
		err = errors.Join(err, pprof.Lookup("goroutine").WriteTo(&stacks, 1))
		return DaemonState{
			Version: strings.TrimSpace(version.Version + " " + version.Commit), Config: string(settings), Log: d.logTail.String(),
			Children: d.runner.Live(), Goroutines: stacks.String(),
		}, err
	})
}

// QueryDaemon returns the state of the running daemon. Use it before EnterHostRoot.
func QueryDaemon(ctx context.Context, c config.Config) (DaemonState, error) {
	ctx, cancel := context.WithTimeout(ctx, summaryTimeout)
	defer cancel()
	return getState.Call(ctx, filepath.Join(c.HostRoot, summarySocket(c)), admin.None{}, nil)
}
