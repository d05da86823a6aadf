package trash

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
)

// hasHeadroom reports whether a pool is known to have its headroom. It runs no command. After an
// error it returns false, so that the caller reads the space with commands.
func (b *Bin) hasHeadroom(ctx context.Context, p *pool.Pool) bool {
	if !b.trashes[p].canPeek.Load() {
		return false
	}
	free, known, err := b.cfg.Host.PeekAvailable(ctx, p.Parent)
	if err != nil || !known {
		return false
	}
	// The pool's size is from the last reconcile, so the headroom lags behind a pool that has grown.
	used, available := p.Usage()
	room := space{free, free, used + available}
	return room.headroomShortfall(room.total) == 0
}
