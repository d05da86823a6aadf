package check

import (
	"context"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
)

// runOnHost returns the findings of a storage host.
const runOnHost link.Method[hostRequest, []Finding] = "Check"

// hostProbeTimeout replaces probeTimeout while a router waits.
const hostProbeTimeout = 15 * time.Second

type hostRequest struct {
	// Served has a report from the serving host of each pool that this host can have.
	Served []directory.Report
	// Servers lists the hosts of the pools that this host shares with others.
	Servers []string
}

// Handle lets routers run the checks in the daemon of a storage host.
func Handle(on *link.Server, cfg config.Config, backup Backup, r *run.Runner, review BackupReview) {
	runOnHost.Handle(on, func(ctx context.Context, request hostRequest) ([]Finding, error) {
		c := New(cfg, r)
		c.AddBackup(backup, r, review)
		c.timeout, c.cfg.Directory.Servers = hostProbeTimeout, slices.Concat(cfg.Directory.Servers, request.Servers)
		c.locations = directory.Locate(nil, []directory.Answer{{Reports: request.Served}})
		return c.Run(ctx), nil
	})
}

// isAloneBehindRouter reports whether this host has its directory only for a router, and not to move pools.
func (c *Checker) isAloneBehindRouter() bool {
	return c.cfg.HasMovablePools() && len(c.cfg.Directory.Servers) == 0 && !c.cfg.Replicates() && c.cluster() == nil
}
