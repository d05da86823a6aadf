package client

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
)

// OpenFleet returns the hosts of a router, or else the daemon of this storage host. The connections last until ctx
// ends. command is the line that a user can run on a host that cannot be called. Use it before hostroot.Enter.
func OpenFleet(ctx context.Context, c config.Config, command string) (*dispatch.Fleet, error) {
	if c.Mode != config.Router {
		return openLocalFleet(ctx, c)
	}
	set, err := OpenHosts(ctx, c, quiet.Logger())
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, set.Close)
	limited, cancel := context.WithTimeout(ctx, summaryTimeout)
	defer cancel()
	routes, err := api.GetRoutes.Call(limited, filepath.Join(c.HostRoot, api.SummarySocket(c)), admin.None{}, nil)
	if err != nil && !errors.Is(err, admin.ErrNotRunning) {
		return nil, fmt.Errorf("cannot read the routes of the running router: %w", err)
	}
	return dispatch.Open(ctx, set, routes, func(server string) string { return listedName(c, server) }, command), nil
}

func openLocalFleet(ctx context.Context, c config.Config) (*dispatch.Fleet, error) {
	socket, err := api.Socket(c)
	if err != nil {
		return nil, err
	}
	name, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	return dispatch.OpenLocal(ctx, name, socket)
}

// listedName returns the name that the list of hosts has for the address of a directory, or "".
func listedName(c config.Config, server string) string {
	for _, h := range c.Hosts {
		if h.Directory() == server {
			return h.Name
		}
	}
	return ""
}
