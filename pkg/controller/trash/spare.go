package trash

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
func (b *Bin) KeptBytes(p *pool.Pool) int64 {
	if !HasVolumes(p) {
		return 0
	}
	used, available := p.Usage()
	return b.State(p).FreeableBytes + space{total: used + available}.headroom()
}

// Spare runs a call that takes a number of bytes from a pool. It returns ErrSpared instead if these bytes,
// with those of concurrent calls of Spare, could cause an eviction.
func (b *Bin) Spare(ctx context.Context, name string, bytes int64, call func() error) error {
	p := b.pools.Find(name)
	if p == nil || !HasVolumes(p) {
		return call()
	}
	needed := b.trashes[p].promised.Add(bytes)
	defer b.trashes[p].promised.Add(-bytes)
	room, err := op.Get(ctx, b.pools.Read("read the free space", name), func(ctx context.Context) (space, error) { return b.readSpace(ctx, p) })
	if err != nil {
		return fault.Pending(err)
	}
	if needed+metadataBytes > room.expected-room.headroom() {
		return fault.New(fault.Unavailable, "pool %q: %w", name, ErrSpared)
	}
	return call()
}
