package reconcile

import (
	"context"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
)

// keyInterval is how often Run checks whether a missing encryption key has been loaded. Polling is
// necessary, because the only way to find out is to run a zfs command.
const keyInterval = 2 * time.Second

// hasNewKey reports whether an encryption key that was missing in the last reconcile is now
// loaded. It runs one zfs command per affected pool.
func (rc *Reconciler) hasNewKey(ctx context.Context) bool {
	for _, p := range rc.pools.All() {
		loaded, err := rc.hasNewPoolKey(ctx, p)
		if rc.logOnce.IsNewError("keys of "+p.Name, err) && ctx.Err() == nil {
			rc.cfg.Log.WithError(err).WithField("pool", p.Name).Warn("cannot read the status of encryption keys")
		}
		if loaded {
			return true
		}
	}
	return false
}

func (rc *Reconciler) hasNewPoolKey(ctx context.Context, p *pool.Pool) (bool, error) {
	parentLocked, locked := p.LockedDatasets()
	if !parentLocked && len(locked) == 0 {
		return false, nil
	}
	return op.Get(ctx, rc.pools.Background("read key status", p.Name, "keys of "+p.Name), func(ctx context.Context) (bool, error) {
		if parentLocked {
			d, err := rc.cfg.ZFS.Get(ctx, p.Parent)
			return !d.KeyMissing(), err
		}
		missing, err := rc.cfg.Host.KeysMissing(ctx, p.Parent)
		return slices.ContainsFunc(locked, func(name string) bool { return !missing[name] }), err
	})
}
