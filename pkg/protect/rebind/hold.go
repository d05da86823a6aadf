package rebind

import (
	"context"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// This file keeps the deleted volumes of a claim in the trash until it is bound.

// holdInterval is far below the time for which a host holds a volume.
const holdInterval = 10 * time.Minute

// holdTrash keeps all deleted volumes of a waiting claim from expiring. The search itself has only protected those
// that have no successor.
func (b *Binder) holdTrash(ctx context.Context, s *search) {
	ctx, cancel := context.WithTimeout(ctx, peekTimeout)
	defer cancel()
	isAsked := map[string]bool{}
	for _, c := range s.local {
		if pool := c.ID().Pool; c.Place == record.InTrash && !isAsked[pool] {
			isAsked[pool] = true
			if _, err := b.cfg.Hosts.Ask(ctx, source.Query{Search: source.Hold, Pool: pool, Owner: s.owner}); err != nil {
				b.cfg.Log.WithError(err).WithField("owner", s.owner.String()).Warn("cannot hold the deleted volumes of a waiting claim")
			}
		}
	}
}

// holdForPending covers the claims that send no request, as while their pod has no node.
func (b *Binder) holdForPending(ctx context.Context) {
	for _, claim := range b.cfg.Claims.Pending() {
		o := volume.Owner{Namespace: claim.Namespace, Claim: claim.Name}
		if _, err := askAll(ctx, b.cfg.Hosts, source.Query{Search: source.Hold, Owner: o, Holding: reassign.HoldForRebind}, peekTimeout); err != nil {
			b.cfg.Log.WithError(err).WithField("owner", o.String()).Debug("cannot hold the deleted volumes of a pending claim")
		}
	}
}
