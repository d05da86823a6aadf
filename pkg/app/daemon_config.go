package app

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/config"
)

const getSummary admin.Method[admin.None, admin.None, config.Summary] = "config/summary"

// summaryTimeout limits how long a hung daemon can delay a command.
const summaryTimeout = 5 * time.Second

// summarySocket returns the socket on which the daemon of an endpoint describes its configuration.
// The admin socket is unsuitable, because a node has none and its name depends on settings.
func summarySocket(c config.Config) string {
	endpoint, _ := config.SocketPath(c.Endpoint) // the configuration is valid
	sum := sha256.Sum256([]byte(endpoint))
	return filepath.Join(c.RunDir, fmt.Sprintf("config-%x.sock", sum[:4]))
}

// serveSummary lets commands read the daemon's state and compare their configuration with the
// daemon's, until ctx ends.
func (d *daemon) serveSummary(ctx context.Context) {
	var commands admin.Server
	summary := d.cfg.Summary()
	getSummary.Handle(&commands, func(context.Context, admin.None, func(admin.None)) (config.Summary, error) { return summary, nil })
	d.handleState(&commands)
	if d.cfg.Mode == config.Router {
		d.handleRouterState(&commands)
	}
	serveCommands(ctx, summarySocket(d.cfg), &commands, d.log)
}

// CompareWithDaemon returns the keys whose values differ in the running daemon. The error is
// admin.ErrNotRunning if no daemon runs, or if its version cannot describe its configuration. Use
// it before EnterHostRoot.
func CompareWithDaemon(ctx context.Context, c config.Config) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, summaryTimeout)
	defer cancel()
	ours := c.Summary()
	daemon, err := getSummary.Call(ctx, filepath.Join(c.HostRoot, summarySocket(c)), admin.None{}, nil)
	if err == nil {
		return ours.Differences(daemon), nil
	}
	if !errors.Is(err, admin.ErrNotRunning) {
		return nil, err
	}
	// The endpoint itself may have changed.
	others, globErr := filepath.Glob(filepath.Join(c.HostRoot, c.RunDir, "config-*.sock"))
	for _, socket := range others {
		if daemon, err := getSummary.Call(ctx, socket, admin.None{}, nil); err == nil && ours.SharesFile(daemon) {
			return ours.Differences(daemon), nil
		}
	}
	return nil, errors.Join(err, globErr)
}
