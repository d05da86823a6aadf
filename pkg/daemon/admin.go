package daemon

import (
	"context"
	"errors"
	"runtime/pprof"
	"strings"
	"time"

	"github.com/sirupsen/logrus"
	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/version"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
)

// serveAdmin serves the controller's calls from commands until ctx ends.
func serveAdmin(ctx context.Context, c config.Config, commands *admin.Server, log logrus.FieldLogger) error {
	path, err := api.SocketOnHost(c)
	if err == nil {
		serveCommands(ctx, path, commands, log)
	}
	return err
}

// serveCommands serves calls on a socket until ctx ends. It retries if it cannot listen, because
// the previous daemon may still be listening on the socket during a restart.
func serveCommands(ctx context.Context, path string, commands *admin.Server, log logrus.FieldLogger) {
	var once op.LogOnce
	op.Every(ctx, time.Second, func() bool {
		l, err := listen(path)
		if err == nil {
			err = serveHTTP(ctx, l, commands.HTTP(ctx))
		}
		if once.IsNewError(path, err) {
			log.WithError(err).Warn("cannot serve administrative commands; retrying")
		}
		return ctx.Err() == nil
	})
}

// serveSummary lets commands read the daemon's state and compare their configuration with the
// daemon's, until ctx ends. Sidecars can reach this socket, so no call may return a key or a token.
func (d *daemon) serveSummary(ctx context.Context) {
	var commands admin.Server
	summary := d.cfg.Summary()
	api.GetConfig.Answer(&commands, func(context.Context, admin.None) (config.Summary, error) { return summary, nil })
	api.GetState.Answer(&commands, func(context.Context, admin.None) (api.DaemonState, error) { return d.state() })
	d.handleProblems(&commands)
	d.mon.handlePage(&commands)
	if d.hosts != nil {
		api.GetRoutes.Answer(&commands, func(context.Context, admin.None) (map[string]hosts.Route, error) {
			return d.hosts.Routes(), nil
		})
	}
	api.HandleSharedCalls(&commands, d.member.holder)
	api.HandleRecovery(&commands, d.binder)
	serveCommands(ctx, api.SummarySocket(d.cfg), &commands, d.log)
}

// serveHolder serves the calls that need the CA until ctx ends.
func (d *daemon) serveHolder(ctx context.Context) {
	var commands admin.Server
	api.HandleMachines(&commands, d.member.holder)
	api.HandleBundles(&commands, d.member.holder)
	serveCommands(ctx, api.HolderSocket(d.cfg), &commands, d.log)
}

// logTailBytes is how much of its log a daemon keeps for `tarn report`.
const logTailBytes = 1 << 20

// state returns the daemon's part of a bug report.
func (d *daemon) state() (api.DaemonState, error) {
	settings, err := yaml.Marshal(d.cfg)
	// Level 1 omits the arguments of functions, which could be parts of a key.
	var stacks strings.Builder
	err = errors.Join(err, pprof.Lookup("goroutine").WriteTo(&stacks, 1))
	return api.DaemonState{
		Version: strings.TrimSpace(version.Version + " " + version.Commit), Config: string(settings), Log: d.logTail.String(),
		Children: d.runner.Live(), Goroutines: stacks.String(),
	}, err
}
