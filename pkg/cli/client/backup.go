package client

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
)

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
	r, err := api.ReviewBackups.Call(ctx, socket, backup.Scope{Target: target}, nil)
	if errors.Is(err, admin.ErrNotRunning) {
		return nil, nil
	}
	return r.Warnings, err
}
