package agent

import (
	"context"
	"fmt"
	"os"

	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/pkg/protect/ha/ocf"
	"github.com/tarn-csi/tarn/pkg/protect/ha/stall"
)

// Stop drains and exports the pool. If it fails, Pacemaker fences this host.
func (a Agent) Stop(ctx context.Context) error {
	if !a.isImported() {
		return a.stopNFS(ctx)
	}
	// Each further step would hang too, and only delay the fencing until this action's timeout.
	if _, err := os.Stat(a.HungFile); err == nil && a.probe(ctx, a.Grace/4) == stall.Hung {
		return fmt.Errorf("cannot export pool %s, because it hangs", a.Pool)
	}
	hasRestarted := false
	err := ocf.Await(ctx, a.Grace/4, func(ctx context.Context) error {
		err := a.checkDaemon(ctx)
		hasRestarted = hasRestarted || err != nil
		return err
	})
	if err != nil {
		a.warn(a.revive(ctx, a.Grace/2))
	}
	a.release()
	if err := a.stopNFS(ctx); err != nil {
		return err
	}
	a.Log("draining the pool")
	if hasRestarted { // a forced drain would not wait until the nodes have subscribed again
		a.warn(ocf.Await(ctx, a.Grace/2, func(ctx context.Context) error {
			return a.Daemon.Drain(ctx, move.DrainRequest{Pool: a.Pool, Timeout: a.Grace / 4})
		}))
	}
	if err := ocf.Await(ctx, a.Grace, a.drain); err != nil {
		return fmt.Errorf("cannot drain pool %s: %w", a.Pool, err)
	}
	// A process that is still reading the pool, such as `zfs list`, makes the export fail.
	if err := ocf.Await(ctx, a.Grace, a.exportPool); err != nil {
		return err
	}
	a.Log("exported the pool")
	return nil
}

// release ends the processes and mounts that keep the pool busy. A reset would end them too.
func (a Agent) release() {
	ended, err := a.Release(a.Pool)
	for _, blocker := range ended {
		a.Log("ended a user of the pool: " + blocker.String())
	}
	a.warn(err)
}

// drain also succeeds if the host has no exports. The daemon cannot drain a pool that it has never
// opened, and fencing would not cure that.
func (a Agent) drain(ctx context.Context) error {
	err := a.Daemon.Drain(ctx, move.DrainRequest{Pool: a.Pool, Timeout: a.Grace / 4, Force: true})
	if err == nil {
		return nil
	}
	if s, serviceErr := a.Daemon.Service(ctx, a.Pool); serviceErr != nil || s.HasExports {
		return err
	}
	a.Log("warning: the drain failed, but nothing is exported: " + err.Error())
	return nil
}

func (a Agent) exportPool(ctx context.Context) error {
	if !a.isImported() {
		return nil
	}
	err := a.do(ctx, "zpool", "export", "-f", a.Pool)
	if err != nil {
		a.release()
	}
	return err
}
