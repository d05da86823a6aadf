package reconcile

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

const (
	// restoreAttempts limits how many reconciles a volume that cannot be exported delays its
	// pool. After that many, the pool is announced to the nodes anyway, so that one broken volume
	// does not block the others forever. With the backoff of Run, this takes about 30 seconds.
	restoreAttempts = 6
)

// isArriving reports whether `zpool import` is still running for a pool. A reconcile must wait
// for that command, which would otherwise mount the volumes on top of the driver's mounts.
func (rc *Reconciler) isArriving(ctx context.Context, p *pool.Pool, st pool.ImportState) bool {
	if !st.Unserved || st.IsAbsent() || st.Drained || p.Err() == nil {
		return false
	}
	mounting, err := rc.cfg.Host.IsMounting(ctx)
	// An error is ignored here, because opening the pool reports it.
	return err == nil && mounting
}

// moveState returns a value that changes whenever a movable pool needs a reconcile.
func (rc *Reconciler) moveState(ctx context.Context, p *pool.Pool) string {
	st := p.Locate()
	return fmt.Sprint(st.Epoch, rc.isArriving(ctx, p, st))
}

// isAway reports whether a reconcile must skip a pool that is absent, drained or still being
// imported. The second result is true if the pool is refused or has been absent for Config.StaleAfter,
// so that its exports can be removed.
func (rc *Reconciler) isAway(ctx context.Context, p *pool.Pool) (away, stale bool) {
	st := p.Locate()
	return st.IsAbsent() || st.Drained || rc.isArriving(ctx, p, st), st.Refusal != nil || st.IsAbsent() && time.Since(st.Since) >= rc.cfg.StaleAfter
}

// recordRestored records which of the running protocols had their exports restored by a reconcile.
// before is the pool's state when that reconcile began.
func (rc *Reconciler) recordRestored(ctx context.Context, p *pool.Pool, before pool.ImportState, running []string, records []*record.Volume, state *round) {
	if rc.cfg.Movable == nil {
		return
	}
	p.ReadGUID(ctx)
	if len(before.Restored) == len(rc.publisher.Protocols()) {
		return
	}
	log := rc.cfg.Log.WithField("pool", p.Name)
	failed, served := map[string]int{}, map[string]int{}
	state.mu.Lock()
	for _, r := range records {
		switch {
		case len(r.Publications) == 0:
			// Ignore an unpublished volume even if unlocking it failed, because no node waits for it.
		case state.exportErrs[r.UUID] != nil:
			failed[r.Params.Protocol]++
		default:
			served[r.Params.Protocol]++
		}
	}
	state.mu.Unlock()
	// Do not announce the pool to the nodes while some exports fail, for up to restoreAttempts
	// reconciles. If every export fails, as when the KMS is down, wait without limit, because the
	// nodes would only get errors.
	ready := slices.DeleteFunc(running, func(protocol string) bool {
		return failed[protocol] > 0 && (before.Attempts+1 < restoreAttempts || served[protocol] == 0)
	})
	for _, protocol := range p.AddRestored(before, ready) {
		log.WithField("protocol", protocol).WithField("failedVolumes", failed[protocol]).Info("announcing the pool in the directory")
	}
}
