package room

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// Measure reads the free space of a pool with commands. The result is negative if the parent exceeds its quota.
//
// Measure reads the bytes that ZFS is still freeing before it reads the available bytes. In the opposite order, bytes
// that are freed in between would be missed, and a volume could be evicted needlessly.
func (g *Guard) Measure(ctx context.Context, p *pool.Pool) (Space, error) {
	freeing, err := g.cfg.Host.Freeing(ctx, p.Parent)
	if err != nil {
		return Space{}, wrapRead(p, err)
	}
	d, err := g.cfg.ZFS.Get(ctx, p.Parent)
	if err != nil {
		return Space{}, wrapRead(p, err)
	}
	p.RecordUsage(d)
	mounted, _ := d.Value("mounted")
	hasOwnLimits := d.Bytes("refquota") > 0 || d.Bytes("refreservation") > 0
	g.accounts[p].canPeek.Store(mounted == "yes" && !hasOwnLimits)
	available := d.Bytes("available")
	if hasOwnLimits {
		// These properties change the available space of the parent itself, but not that of the
		// volumes below it. Read the available space of a child instead.
		available, err = g.cfg.Host.Available(ctx, p.Dataset(record.TombstoneDir))
	}
	if quota := d.Bytes("quota"); quota > 0 {
		available = min(available, quota-d.Bytes("used"))
	}
	return Space{available: available, freeing: freeing, total: d.Bytes("used") + available}, wrapRead(p, err)
}

// LastKnown returns the space of a pool at its last reconcile or Measure.
func LastKnown(p *pool.Pool) Space {
	used, available := p.Usage()
	return Space{available: available, total: used + available}
}

// HasHeadroom reports whether a pool is known to have its headroom. It runs no command. After an
// error it returns false, so that the caller uses Measure.
func (g *Guard) HasHeadroom(ctx context.Context, p *pool.Pool) bool {
	if !g.accounts[p].canPeek.Load() {
		return false
	}
	free, known, err := g.cfg.Host.PeekAvailable(ctx, p.Parent)
	// The pool's size is from the last reconcile, so the headroom lags behind a pool that has grown.
	return err == nil && known && free >= LastKnown(p).headroom()
}
