package room

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
)

// ErrSpared is part of the error of a call that has not run, because it could have evicted deleted volumes.
var ErrSpared = errors.New("the volume does not fit beside the trash")

// KeptBytes returns the space that the trash can free, plus the headroom that it needs. It runs no command.
func (g *Guard) KeptBytes(p *pool.Pool) int64 {
	if !g.hasTrash(p) {
		return 0
	}
	return g.trash.State(p).FreeableBytes + LastKnown(p).headroom()
}

// Spare runs a call that takes a number of bytes from a pool. It returns ErrSpared instead if these bytes,
// with those of concurrent calls of Spare, could cause an eviction.
func (g *Guard) Spare(ctx context.Context, name string, bytes int64, call func() error) error {
	p := g.pools.Find(name)
	if p == nil || !g.hasTrash(p) {
		return call()
	}
	needed := g.accounts[p].promised.Add(bytes)
	defer g.accounts[p].promised.Add(-bytes)
	s, err := op.Get(ctx, g.pools.Read("read the free space", name), func(ctx context.Context) (Space, error) { return g.Measure(ctx, p) })
	if err != nil {
		return fault.Pending(err)
	}
	if needed+metadataBytes > s.expected()-s.headroom() {
		return fault.New(fault.Unavailable, "pool %q: %w", name, ErrSpared)
	}
	return call()
}
