package client

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/protect/ha/fitness"
	"github.com/tarn-csi/tarn/pkg/protect/ha/lastgood"
)

// Pool calls a running controller for the resource agent. It implements agent.Daemon.
type Pool struct {
	// ConfigFile is the file with which the daemon is started.
	ConfigFile string
	// Progress receives the steps and warnings of a drain.
	Progress func(line string)
}

// socket returns the daemon's socket. Without a readable configuration, it asks all daemons for the pool.
func (c Pool) socket(ctx context.Context, zpool string) (string, error) {
	cfg, err := lastgood.Files{}.Running(c.ConfigFile)
	if err == nil {
		return api.Socket(cfg)
	}
	sockets, globErr := filepath.Glob(filepath.Join(lock.HostDir, "admin-*.sock"))
	for _, socket := range sockets {
		if _, err := api.GetService.Call(ctx, socket, zpool, nil); err == nil {
			return socket, nil
		}
	}
	return "", errors.Join(admin.ErrNotRunning, err, globErr)
}

// Service implements agent.Daemon.
func (c Pool) Service(ctx context.Context, zpool string) (move.Service, error) {
	socket, err := c.socket(ctx, zpool)
	if err != nil {
		return move.Service{}, err
	}
	return api.GetService.Call(ctx, socket, zpool, nil)
}

// Drain implements agent.Daemon.
func (c Pool) Drain(ctx context.Context, r move.DrainRequest) error {
	socket, err := c.socket(ctx, r.Pool)
	if err == nil {
		_, err = api.DrainPool.Call(ctx, socket, r, c.Progress)
	}
	return err
}

// ConfigError implements agent.Daemon.
func (c Pool) ConfigError() error {
	_, err := lastgood.Files{}.Running(c.ConfigFile)
	return err
}

// Command implements agent.Daemon.
func (c Pool) Command() ([]string, error) {
	file := c.ConfigFile
	if (lastgood.Files{}).Covers(file) {
		file = lastgood.ConfigFile
	}
	program, err := os.Executable()
	return []string{program, "serve", "--config=" + file}, err
}

// QueryPair returns the answers of the directories of both hosts, in the order of the cluster's hosts.
func QueryPair(ctx context.Context, cluster *ha.Cluster) ([]directory.Answer, error) {
	cfg, err := lastgood.Files{}.Running(config.DefaultFile)
	if err != nil {
		return nil, err
	}
	source, _, err := assemble.Identity(cfg)
	if err != nil || source == nil {
		return nil, cmp.Or(err, errors.New("this host has no list of hosts: run `tarn join`"))
	}
	return fitness.Pair{Directory: cfg.Directory, Certs: source}.Query(ctx, cluster)
}
