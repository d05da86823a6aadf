package client

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/status"
)

// summaryTimeout limits how long a hung daemon can delay a command.
const summaryTimeout = 5 * time.Second

// CompareWithDaemon returns the keys whose values differ in the running daemon. The error is
// admin.ErrNotRunning if no daemon runs, or if its version cannot describe its configuration. Use
// it before hostroot.Enter.
func CompareWithDaemon(ctx context.Context, c config.Config) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, summaryTimeout)
	defer cancel()
	ours := c.Summary()
	daemon, err := api.GetConfig.Call(ctx, filepath.Join(c.HostRoot, api.SummarySocket(c)), admin.None{}, nil)
	if err == nil {
		return ours.Differences(daemon), nil
	}
	if !errors.Is(err, admin.ErrNotRunning) {
		return nil, err
	}
	// The endpoint itself may have changed.
	others, globErr := filepath.Glob(filepath.Join(c.HostRoot, c.RunDir, "config-*.sock"))
	for _, socket := range others {
		if daemon, err := api.GetConfig.Call(ctx, socket, admin.None{}, nil); err == nil && ours.SharesFile(daemon) {
			return ours.Differences(daemon), nil
		}
	}
	return nil, errors.Join(err, globErr)
}

// QueryDaemon returns the state of the running daemon. Use it before hostroot.Enter.
func QueryDaemon(ctx context.Context, c config.Config) (api.DaemonState, error) {
	ctx, cancel := context.WithTimeout(ctx, summaryTimeout)
	defer cancel()
	return api.GetState.Call(ctx, filepath.Join(c.HostRoot, api.SummarySocket(c)), admin.None{}, nil)
}

// Replicas returns the daemon's state of each pool. With refresh, the daemon lists the pools first.
func Replicas(ctx context.Context, c config.Config, refresh bool) ([]report.Replica, error) {
	socket, err := api.ReplicationSocket(c)
	if err != nil {
		return nil, err
	}
	return api.ListOwnReplicas.Call(ctx, socket, refresh, nil)
}

// Problems returns the problems of the running daemon. Use it before hostroot.Enter.
func Problems(ctx context.Context, c config.Config) ([]status.Problem, error) {
	ctx, cancel := context.WithTimeout(ctx, summaryTimeout)
	defer cancel()
	return api.GetProblems.Call(ctx, filepath.Join(c.HostRoot, api.SummarySocket(c)), admin.None{}, nil)
}
