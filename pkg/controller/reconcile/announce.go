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
	isWaitingForService := st.Unserved && !st.IsAbsent() && !st.Drained
	if !isWaitingForService || p.Err() == nil {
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
	away = st.IsAbsent() || st.Drained || rc.isArriving(ctx, p, st)
	isLongAbsent := st.IsAbsent() && time.Since(st.Since) >= rc.cfg.StaleAfter
	return away, st.Refusal != nil || isLongAbsent
}

// recordRestored records which of the running protocols had their exports restored by a reconcile.
// before is the pool's state when that reconcile began.
func (rc *Reconciler) recordRestored(ctx context.Context, p *pool.Pool, before pool.ImportState, running []string, records []*record.Volume, state *pass) {
	if rc.cfg.Movable == nil {
		return
	}
	p.ReadGUID(ctx)
	if len(before.Restored) == len(rc.publisher.Protocols()) {
		return
	}
	log := rc.cfg.Log.WithField("pool", p.Name)
	outcomes := state.outcomes(records)
	ready := slices.DeleteFunc(running, func(protocol string) bool { return outcomes[protocol].mustWait(before.Attempts + 1) })
	for _, protocol := range p.AddRestored(before, ready) {
		log.WithField("protocol", protocol).WithField("failedVolumes", outcomes[protocol].failed).Info("announcing the pool in the directory")
	}
}

// outcome counts the published volumes of one pool and protocol.
type outcome struct{ failed, served int }

// mustWait reports whether the nodes must be kept away after the given number of reconciles. If every
// export fails, as when the KMS is down, there is no limit, because the nodes would only get errors.
func (o outcome) mustWait(attempts int) bool {
	return o.failed > 0 && (attempts < restoreAttempts || o.served == 0)
}

// outcomes returns the outcome of each protocol.
func (r *pass) outcomes(records []*record.Volume) map[string]outcome {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := map[string]outcome{}
	for _, rec := range records {
		o := all[rec.Params.Protocol]
		switch {
		case len(rec.Publications) == 0 || rec.LocalNode() != "":
			// Ignore an unpublished or local volume even if unlocking it failed, because no node waits for it.
		case r.exportErrs[rec.UUID] != nil:
			o.failed++
		default:
			o.served++
		}
		all[rec.Params.Protocol] = o
	}
	return all
}
