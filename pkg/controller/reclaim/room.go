package reclaim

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

// needsFunc computes the needs of a call that has failed for lack of space.
type needsFunc func(context.Context) (SpaceNeeds, error)

func NeedsBytes(p *pool.Pool, bytes int64) needsFunc {
	return func(context.Context) (SpaceNeeds, error) { return SpaceNeeds{p: bytes}, nil }
}

func lacksSpace(err error) bool {
	return errors.Is(err, zfs.ErrNoSpace) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// WithRoom runs a call. If the call fails for lack of space and the trash can make it fit,
// WithRoom evicts deleted volumes and repeats the call. Errors of the eviction are
// fault.Unavailable, so that the orchestrator retries. The caller must not hold the lock of a trash.
func (rc *Reclaimer) WithRoom(ctx context.Context, call func() error, needs needsFunc) error {
	// The call is repeated once without a new eviction, because ZFS may have been freeing blocks.
	for idleRounds := 0; ; {
		before := rc.countEvictions()
		refusal := call()
		if !lacksSpace(refusal) || !rc.usesTrash() {
			return refusal
		}
		fits, err := rc.makeRoom(ctx, needs)
		if err != nil {
			return fault.New(fault.Unavailable, "cannot free the space of deleted volumes: %v; retry later", err)
		}
		if rc.countEvictions() == before {
			idleRounds++
		}
		if !fits || idleRounds > 1 {
			return refusal
		}
	}
}

func (rc *Reclaimer) countEvictions() (n uint64) {
	for _, p := range rc.pools.All() {
		n += rc.trashes[p].evictions()
	}
	return n
}

// usesTrash reports whether a pool has deleted volumes, or may still be freeing evicted ones.
func (rc *Reclaimer) usesTrash() bool {
	return slices.ContainsFunc(rc.pools.All(), func(p *pool.Pool) bool {
		trash := rc.Trash(p)
		return trash.Volumes > 0 || len(trash.Recent) > 0
	})
}

// makeRoom evicts deleted volumes until the needs are met, and waits until ZFS has freed their
// blocks. It returns false and evicts nothing if the needs cannot be met.
func (rc *Reclaimer) makeRoom(ctx context.Context, compute needsFunc) (bool, error) {
	needs, err := compute(ctx)
	if err != nil {
		return false, err
	}
	if len(needs) > 1 {
		if fits, err := rc.CouldFit(ctx, needs); !fits {
			return false, err
		}
	}
	for p, bytes := range needs {
		fits, err := op.Get(ctx, rc.lockTrash(p), func(ctx context.Context) (bool, error) {
			g, shortfall, err := rc.readShortfall(ctx, p, bytes)
			if err != nil {
				return false, err
			}
			fits, err := rc.evict(ctx, p, g, shortfall)
			if !fits {
				return false, err
			}
			rc.logTrashError(p, err)
			return true, nil
		})
		if err != nil || !fits {
			return false, err
		}
		if err := rc.awaitSpace(ctx, p, bytes); err != nil {
			return false, err
		}
	}
	return true, nil
}

// readShortfall returns how many bytes a pool lacks for a call. If any are lacking, it also
// returns the pool's trash.
func (rc *Reclaimer) readShortfall(ctx context.Context, p *pool.Pool, needed int64) (trashGraph, int64, error) {
	room, err := rc.readSpace(ctx, p)
	shortfall := needed + metadataBytes - room.expected
	if err != nil || shortfall <= 0 {
		return trashGraph{}, 0, err
	}
	g, _, err := rc.measureTrash(ctx, p)
	return g, shortfall, err
}

// CouldFit reports whether the needs would be met if the trash were empty.
func (rc *Reclaimer) CouldFit(ctx context.Context, needs SpaceNeeds) (bool, error) {
	for p, bytes := range needs {
		if g, shortfall, err := rc.readShortfall(ctx, p, bytes); err != nil || g.gain(g.trash) < shortfall {
			return false, err
		}
	}
	return true, nil
}

func (rc *Reclaimer) awaitSpace(ctx context.Context, p *pool.Pool, needed int64) error {
	ctx, cancel := context.WithTimeout(ctx, rc.cfg.Operation)
	defer cancel()
	for range freeingBackoff.Attempts(ctx) {
		if room, err := rc.readSpace(ctx, p); err != nil || room.available >= min(room.expected, needed+metadataBytes) {
			return err
		}
	}
	return errors.New("ZFS is still freeing blocks")
}
