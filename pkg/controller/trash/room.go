package trash

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// metadataBytes is the space that a call needs in addition to its data and reservations.
const metadataBytes = 512 << 10

var freeingBackoff = retry.Backoff{First: 100 * time.Millisecond, Max: 2 * time.Second}

// SpaceNeeds holds the bytes that a call takes from each pool.
type SpaceNeeds map[*pool.Pool]int64

// NeedsFunc computes the needs of a call that has failed for lack of space.
type NeedsFunc func(context.Context) (SpaceNeeds, error)

// NeedsBytes returns the NeedsFunc of a call that takes a fixed number of bytes from one pool.
func NeedsBytes(p *pool.Pool, bytes int64) NeedsFunc {
	return func(context.Context) (SpaceNeeds, error) { return SpaceNeeds{p: bytes}, nil }
}

func lacksSpace(err error) bool {
	return errors.Is(err, zfs.ErrNoSpace) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// WithRoom runs a call. If the call fails for lack of space and the trash can make it fit,
// WithRoom evicts deleted volumes and repeats the call. It never evicts a volume with rebind. Errors of
// the eviction are fault.Unavailable, so that the orchestrator retries. The caller must not hold the lock of a trash.
func (b *Bin) WithRoom(ctx context.Context, call func() error, needs NeedsFunc) error {
	// The call is repeated once without a new eviction, because ZFS may have been freeing blocks.
	for idleAttempts := 0; ; {
		before := b.countEvictions()
		refusal := call()
		if !lacksSpace(refusal) || !b.usesTrash() {
			return refusal
		}
		fits, err := b.makeRoom(ctx, needs)
		if err != nil {
			return fault.New(fault.Unavailable, "cannot free the space of deleted volumes: %v; retry later", err)
		}
		if b.countEvictions() == before {
			idleAttempts++
		}
		if !fits || idleAttempts > 1 {
			return refusal
		}
	}
}

func (b *Bin) countEvictions() (n uint64) {
	for _, p := range b.pools.All() {
		n += b.trashes[p].evictions()
	}
	return n
}

// usesTrash reports whether a pool has deleted volumes, or may still be freeing evicted ones.
func (b *Bin) usesTrash() bool {
	return slices.ContainsFunc(b.pools.All(), func(p *pool.Pool) bool {
		st := b.State(p)
		return st.Volumes > 0 || len(st.Recent) > 0
	})
}

// makeRoom evicts deleted volumes until the needs are met, and waits until ZFS has freed their
// blocks. It returns false and evicts nothing if the needs cannot be met.
func (b *Bin) makeRoom(ctx context.Context, compute NeedsFunc) (bool, error) {
	needs, err := compute(ctx)
	if err != nil {
		return false, err
	}
	if len(needs) > 1 {
		if fits, err := b.CouldFit(ctx, needs); !fits {
			return false, err
		}
	}
	for p, bytes := range needs {
		fits, err := op.Get(ctx, b.lockTrash(p), func(ctx context.Context) (bool, error) {
			g, shortfall, err := b.readShortfall(ctx, p, bytes)
			if err != nil {
				return false, err
			}
			fits, err := b.evict(ctx, p, g, shortfall)
			if !fits {
				return false, err
			}
			b.logTrashError(p, err)
			return true, nil
		})
		if err != nil || !fits {
			return false, err
		}
		if err := b.awaitSpace(ctx, p, bytes); err != nil {
			return false, err
		}
	}
	return true, nil
}

// readShortfall returns how many bytes a pool lacks for a call. If any are lacking, it also
// returns the pool's trash.
func (b *Bin) readShortfall(ctx context.Context, p *pool.Pool, needed int64) (trashGraph, int64, error) {
	room, err := b.readSpace(ctx, p)
	shortfall := needed + metadataBytes - room.expected
	if needed > 0 && b.NeedsFloor(p) {
		shortfall += room.floor()
	}
	if err != nil || shortfall <= 0 {
		return trashGraph{}, 0, err
	}
	g, _, err := b.measureTrash(ctx, p)
	return g, shortfall, err
}

// CouldFit reports whether the needs would be met after all evictions that a call may cause.
func (b *Bin) CouldFit(ctx context.Context, needs SpaceNeeds) (bool, error) {
	for p, bytes := range needs {
		if g, shortfall, err := b.readShortfall(ctx, p, bytes); err != nil || g.gain(g.trash) < shortfall {
			return false, err
		}
	}
	return true, nil
}

func (b *Bin) awaitSpace(ctx context.Context, p *pool.Pool, needed int64) error {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.Operation)
	defer cancel()
	for range freeingBackoff.Attempts(ctx) {
		if room, err := b.readSpace(ctx, p); err != nil || room.available >= min(room.expected, needed+metadataBytes) {
			return err
		}
	}
	return errors.New("ZFS is still freeing blocks")
}
