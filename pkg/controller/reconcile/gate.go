package reconcile

import (
	"cmp"
	"context"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// closeGates applies a method of the Publisher to the given protocols. It only logs a failure, so that
// the other protocols continue. The exporter then refuses new exports.
func (rc *Reconciler) closeGates(ctx context.Context, p *pool.Pool, protocols []string, closeGate func(context.Context, *pool.Pool, string) error) {
	for _, protocol := range protocols {
		if err := closeGate(ctx, p, protocol); rc.logOnce.IsNewError("close "+protocol+" "+p.Name, err) {
			rc.cfg.Log.WithError(err).Error("cannot close port")
		}
	}
}

// awaitedProtocols returns the protocols whose nodes may be reconnecting. It ignores the volumes
// that a call is changing, so that a pool's first publication is not delayed.
func (rc *Reconciler) awaitedProtocols(records []*record.Volume) (list []string) {
	for _, r := range records {
		if len(r.Publications) > 0 && r.LocalNode() == "" && !slices.Contains(list, r.Params.Protocol) && !rc.pools.HasChanged(r.ID) && !rc.pools.IsLocked(r.ID) {
			list = append(list, r.Params.Protocol)
		}
	}
	return list
}

// openGates opens the gates of the protocols that are restored. A failure becomes the export error of
// each published volume, which also delays the pool's announcement.
func (rc *Reconciler) openGates(ctx context.Context, p *pool.Pool, before pool.ImportState, running []string, records []*record.Volume, state *pass) {
	ctx, cancel := context.WithTimeout(ctx, rc.cfg.Operation)
	defer cancel()
	outcomes := state.outcomes(records)
	for _, protocol := range running {
		key := protocol + " " + p.Name
		if rc.countAttempt(key, outcomes[protocol]) {
			continue
		}
		err := rc.publisher.OpenGate(ctx, p, protocol, before)
		if rc.logOnce.IsNewError("open "+key, err) {
			rc.cfg.Log.WithError(err).Error("cannot open port")
		}
		if err != nil {
			state.failProtocol(records, protocol, err)
		}
	}
}

// countAttempt reports whether a gate must stay as it is. Each opening restarts the count.
func (rc *Reconciler) countAttempt(key string, o outcome) (mustWait bool) {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	if rc.gateAttempts[key]++; o.mustWait(rc.gateAttempts[key]) {
		return true
	}
	delete(rc.gateAttempts, key)
	return false
}

func (r *pass) failProtocol(records []*record.Volume, protocol string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rec := range records {
		if rec.Params.Protocol == protocol && len(rec.Publications) > 0 {
			r.exportErrs[rec.UUID] = cmp.Or(r.exportErrs[rec.UUID], err)
		}
	}
}
