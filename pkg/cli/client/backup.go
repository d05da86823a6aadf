package client

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/hostroot"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
)

// Backups reaches the backup service of the running daemon. Without a daemon, it works on the targets directly.
type Backups struct {
	Config config.Config
	local  *backup.Service
}

// ReviewBackups returns the running daemon's warnings about a target, if there is a daemon with pools.
// Use it after hostroot.Enter.
func ReviewBackups(ctx context.Context, c config.Config, target string) ([]string, error) {
	if !c.HasPools() {
		return nil, nil
	}
	socket, err := api.SocketOnHost(c)
	if err != nil {
		return nil, err
	}
	r, err := api.ReviewBackups.Remote.Call(ctx, socket, backup.Scope{Target: target}, nil)
	if errors.Is(err, admin.ErrNotRunning) {
		return nil, nil
	}
	return r.Warnings, err
}

// CallBackups makes one call. It can chroot into the host's root directory.
func CallBackups[Request any](ctx context.Context, b *Backups, call api.BackupCall[Request], request Request, progress backup.Progress) (r backup.Result, err error) {
	c := b.Config
	if b.local == nil && c.HasPools() {
		socket, err := api.Socket(c)
		if err == nil {
			r, err = call.Remote.Call(ctx, socket, request, progress)
		}
		if !errors.Is(err, admin.ErrNotRunning) {
			return r, err
		}
	}
	if b.local == nil {
		targets, runner := assemble.OpenBackupTargets(c), run.New(quiet.Logger())
		if err := hostroot.Enter(c.HostRoot); err != nil {
			return r, err
		}
		if b.local, err = assemble.Backups(c, targets(runner), nil, runner, quiet.Logger()); err != nil {
			return r, err
		}
	}
	return call.Local(b.local, ctx, request, progress)
}
