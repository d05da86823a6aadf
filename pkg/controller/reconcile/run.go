package reconcile

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/report"
)

// startInterval is the initial delay before Run retries a failed reconcile.
const startInterval = time.Second

const (
	// maxRetry is the longest delay before Run retries a failed reconcile. The delay grows up to
	// this value, because each attempt lists every available pool and is therefore expensive.
	maxRetry = 15 * time.Second
	// watchInterval is how often Run polls the state of the pools. The interval can be short
	// because polling starts no child process.
	watchInterval = time.Second

	// reconcileWorkers is the number of volumes per pool that are reconciled concurrently.
	// Concurrency prevents a slow volume from delaying the rest.
	//
	// The number must stay small, because iSCSI targets are repaired one at a time. With many
	// workers, the last worker would exceed StepTimeout while it waits.
	reconcileWorkers = 32
	// reconcileShared replaces the reconcileWorkers limit for NFS volumes that are mounted but
	// not yet exported. This limit is high because one edit of etab exports all waiting
	// volumes.
	reconcileShared = 1024
	// heartbeatGrace is added to the command timeouts to get the time after which a reconcile is
	// considered stuck. It allows for the time spent reading kernel files.
	heartbeatGrace = time.Minute
)

// Run opens the pools and keeps the kernel's exports in sync with the publications until ctx
// ends. An unavailable pool does not block the others. Run detects an imported or resumed
// pool within a second.
func (rc *Reconciler) Run(ctx context.Context) {
	for _, e := range rc.cfg.Exporters {
		go e.Run(ctx) // do not wait for it, because a suspended pool can block it
	}
	var pollers sync.WaitGroup
	defer pollers.Wait()
	pollers.Go(func() { rc.cfg.KMS.Run(ctx) })
	for _, p := range rc.pools.All() {
		pollers.Go(func() { rc.bin.WatchSpace(ctx, p) })
	}
	retry := startInterval
	for {
		seen := rc.poolStates(ctx)
		rc.cfg.Log.Debug("reconcile began")
		err := rc.reconcile(ctx, rc.markStarted)
		rc.cfg.Log.WithField("took", rc.Last().Took.String()).Debug("reconcile ended")
		pause := rc.cfg.ReconcileInterval
		if rc.logOnce.IsNewError("reconcile", err) {
			rc.cfg.Log.WithError(err).Warn("reconcile failed")
		}
		slowest := maxRetry
		if err == nil {
			slowest = rc.cfg.ReconcileInterval
		}
		if err != nil || rc.Last().HasExportErrors() { // retry soon, because the cause might be temporary, such as high load after a boot
			pause = min(retry, pause)
			retry = min(2*retry, slowest)
		} else {
			retry = startInterval
		}
		changed, ended := rc.waitForChange(ctx, pause, seen)
		if ended {
			return
		}
		if changed {
			retry = startInterval
		}
	}
}

func (rc *Reconciler) markStarted() {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	rc.started = true
}

// waitForChange sleeps for the given duration. It returns early if a pool's state changes, if a
// missing encryption key is loaded, if a KMS recovers from an outage or changes its key, or if ctx
// ends.
func (rc *Reconciler) waitForChange(ctx context.Context, pause time.Duration, seen string) (changed, ended bool) {
	end := time.NewTimer(pause)
	defer end.Stop()
	look := time.NewTicker(watchInterval)
	defer look.Stop()
	keys := time.NewTicker(keyInterval)
	defer keys.Stop()
	for {
		select {
		case <-look.C:
			rc.heartbeat.Beat()
			if rc.poolStates(ctx) != seen || rc.hasKMSReturned() || slices.ContainsFunc(rc.cfg.KMS, (*kms.Client).NeedsProbe) {
				return true, false
			}
		case <-keys.C:
			if rc.hasNewKey(ctx) {
				return true, false
			}
		case <-end.C:
			return false, false
		case <-ctx.Done():
			return false, true
		}
	}
}

// poolStates returns the states of all pools as one comparable string. It runs no command.
func (rc *Reconciler) poolStates(ctx context.Context) string {
	var all strings.Builder
	for _, p := range rc.pools.All() {
		state, err := rc.cfg.Host.PoolState(ctx, p.Parent)
		if err != nil {
			state = "none"
		}
		if rc.publisher.MasterKey() != nil {
			// SetMasterKey must also trigger a reconcile.
			state += "+key"
		}
		all.WriteString(p.Name + "=" + state + " " + rc.moveState(ctx, p) + " ")
	}
	return all.String()
}

// Ready returns nil if at least one pool and one protocol are working. It tolerates partial
// failures, because an orchestrator stops calling an unready driver and might restart it.
// Ready never blocks. It first returns nil when the exports are restored, which is before the
// snapshots are listed.
func (rc *Reconciler) Ready() error {
	rc.mu.Lock()
	started, err := rc.started, rc.servers
	rc.mu.Unlock()
	if !started {
		return fault.New(fault.Unavailable, report.Starting)
	}
	if err != nil {
		return err
	}
	var pools []error
	for _, p := range rc.pools.All() {
		err := p.Err()
		if err == nil {
			return nil
		}
		pools = append(pools, err)
	}
	return errors.Join(pools...)
}
