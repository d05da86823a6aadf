package room

import (
	"context"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Trash holds the space that a pool can get back. Package trash implements it, and decides on the order of eviction.
type Trash interface {
	// State runs no command.
	State(p *pool.Pool) report.Trash
	// NeedsFloor reports whether p, or a pool that shares its space, has an only copy that would go below the floor.
	// It runs no command.
	NeedsFloor(p *pool.Pool) bool
	// Freeable returns the most bytes that Evict can free.
	Freeable(ctx context.Context, p *pool.Pool) (int64, error)
	// Evict frees the bytes that shortfall returns, and reports whether it did. It evicts nothing if that would not
	// suffice, and never a volume with rebind. It calls shortfall while no other eviction runs.
	Evict(ctx context.Context, p *pool.Pool, shortfall func(context.Context) (int64, error)) (bool, error)
	// CheckHeadroom evicts whatever gives the pool its headroom back, or else its floor.
	CheckHeadroom(ctx context.Context, p *pool.Pool) error
}

// SetTrash completes a new Guard. The trash is built second, because it takes space too.
func (g *Guard) SetTrash(t Trash) { g.trash = t }

func (g *Guard) hasTrash(p *pool.Pool) bool { return g.trash.State(p).Volumes > 0 }

// usesTrash reports whether any pool has deleted volumes, or may still be freeing evicted ones.
func (g *Guard) usesTrash() bool {
	return slices.ContainsFunc(g.pools.All(), func(p *pool.Pool) bool {
		st := g.trash.State(p)
		return st.Volumes > 0 || len(st.Recent) > 0
	})
}

func (g *Guard) countEvictions() (n uint64) {
	for _, p := range g.pools.All() {
		n += g.trash.State(p).Evicted
	}
	return n
}

// PauseEvictions stops the evictions that restore the headroom, in each pool that shares its space with p. resume must
// be called once.
func (g *Guard) PauseEvictions(p *pool.Pool) (resume func()) {
	pauses := &g.ledgerOf(p).pauses
	pauses.Add(1)
	return func() { pauses.Add(-1) }
}

// AreEvictionsPaused reports whether a call of PauseEvictions applies to a pool.
func (g *Guard) AreEvictionsPaused(p *pool.Pool) bool { return g.ledgerOf(p).pauses.Load() > 0 }

// CheckKeep returns fault.Exhausted if a pool would evict a volume as soon as it has entered the trash. A guarded
// volume needs the floor, and any other the headroom. If a quota is the cause, ZFS would not even rename the volume.
func (g *Guard) CheckKeep(ctx context.Context, p *pool.Pool, isGuarded bool) error {
	s, err := g.Measure(ctx, p)
	needed := s.headroom() + metadataBytes
	if isGuarded {
		needed = s.floor() + metadataBytes
	}
	if err == nil && s.available < needed {
		return fault.New(fault.Exhausted, "pool %s has only %s free, so its trash could not keep the present data: free up %s or more, or raise the quota",
			p.Name, rounded(s.available), rounded(needed-s.available))
	}
	return err
}

// WithRoomToKeep is like WithRoom for a call that releases the reservation of a guarded volume, and moves its dataset to
// the trash. The call runs only if the pool then has its floor, because the volume would otherwise be evicted at once.
func (g *Guard) WithRoomToKeep(ctx context.Context, p *pool.Pool, dataset string, move func() error) error {
	var s Space
	return g.WithRoom(ctx, func() (err error) {
		if g.HasHeadroom(ctx, p) {
			return move()
		}
		if s, err = g.Measure(ctx, p); err != nil {
			return err
		}
		if s.BelowFloor() == 0 {
			return move()
		}
		own, err := g.spaceOf(ctx, dataset)
		if err != nil {
			return pool.WrapError(err, "read the space of %s", dataset)
		}
		if missing := s.BelowFloor() - own.UsedByRefreservationBytes; missing > 0 {
			return fault.New(fault.Exhausted, "pool %s is %w: free up %s or more, or raise its quota", p.Name, zfs.ErrNoSpace, rounded(missing+metadataBytes))
		}
		return move()
	}, func(context.Context) (Needs, error) {
		if g.trash.NeedsFloor(p) {
			return Needs{p: 1}, nil // any need then includes the floor
		}
		return Needs{p: s.floor()}, nil
	})
}
