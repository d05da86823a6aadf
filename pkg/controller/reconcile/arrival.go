package reconcile

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// serverInterval is how often a reconcile checks whether the NFS server has started.
const serverInterval = 100 * time.Millisecond

// isNFSStarting reports whether a failover is still starting the NFS server.
func (rc *Reconciler) isNFSStarting() bool {
	return rc.cfg.IsNFSStarting != nil && rc.cfg.IsNFSStarting()
}

func servesFiles(protocol string) bool {
	return slices.Contains(volume.Filesystem.Protocols(), protocol)
}

// restoreVolumes exports the listed volumes, and announces the pool.
//
// If the NFS server is starting, the disks are announced without it. The NFS volumes then follow in the
// same reconcile, because a second listing would use up more of the server's grace period.
func (rc *Reconciler) restoreVolumes(ctx context.Context, early *earlyTargets, before pool.ImportState, records []*record.Volume) error {
	p, state := early.p, early.state
	running := slices.DeleteFunc(rc.publisher.Protocols(), func(protocol string) bool { return state.before[protocol].Down != nil })
	rc.closeGates(ctx, p, rc.awaitedProtocols(records), rc.publisher.CloseIdleGate)
	var group errgroup.Group
	if state.wasNFSStarting && !slices.ContainsFunc(before.Restored, servesFiles) {
		isShare := func(r *record.Volume) bool { return servesFiles(r.Params.Protocol) }
		shares := slices.DeleteFunc(slices.Clone(records), func(r *record.Volume) bool { return !isShare(r) })
		records, running = slices.DeleteFunc(slices.Clone(records), isShare), slices.DeleteFunc(running, servesFiles)
		group.Go(func() error { return rc.restoreAfterNFSStart(ctx, p, before, shares, state) })
	}
	group.Go(func() error {
		err := rc.unlockAndExport(ctx, p, early.others(records), state)
		early.finish(ctx)
		if err == nil {
			rc.openGates(ctx, p, before, running, records, state)
			rc.recordRestored(ctx, p, before, running, records, state)
		}
		return err
	})
	return group.Wait()
}

func (rc *Reconciler) restoreAfterNFSStart(ctx context.Context, p *pool.Pool, before pool.ImportState, shares []*record.Volume, state *pass) error {
	wait, cancel := context.WithTimeout(ctx, rc.cfg.Operation)
	defer cancel()
	op.Every(wait, serverInterval, rc.isNFSStarting)
	rc.heartbeat.Beat()
	if rc.isNFSStarting() {
		return fault.New(fault.Unavailable, "the NFS server is still starting")
	}
	running := slices.DeleteFunc(rc.publisher.Protocols(), func(protocol string) bool {
		return !servesFiles(protocol) || rc.cfg.Exporters[protocol].Ready(ctx) != nil // the reconcile reports that error later
	})
	if err := rc.unlockAndExport(ctx, p, shares, state); err != nil {
		return err
	}
	rc.recordRestored(ctx, p, before, running, shares, state)
	return nil
}
