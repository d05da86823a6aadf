package room

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
)

// Pressure describes a pool's lack of space to a taker that gives its space back last. The zero value means no lack.
type Pressure struct {
	// IsLow is true below the headroom.
	IsLow bool
	// FreeBytes includes the bytes that ZFS is still freeing.
	FreeBytes int64
	// WantedBytes is zero above the critical level. Otherwise it is the space that would exceed that level by the floor.
	WantedBytes int64
	// EarlyBytes is zero above half of the headroom. Otherwise it is the space that would restore the headroom. It is for a
	// taker that keeps growing, because a busy pod can write the floor of a small pool between two checks.
	EarlyBytes int64
}

// IsCritical reports whether the pool is below its critical level, although the trash has yielded.
func (p Pressure) IsCritical() bool { return p.WantedBytes > 0 }

// criticalLevel returns the floor, or twice the floor if the trash has an only copy. Tarn then gives its own space
// back before the trash evicts that copy.
func (g *Guard) criticalLevel(p *pool.Pool, s Space) int64 {
	if g.trash.NeedsFloor(p) {
		return s.bottom()
	}
	return s.floor()
}

// Pressure first lets the trash of a pool below its critical level evict. It runs no command if the pool clearly has its headroom.
func (g *Guard) Pressure(ctx context.Context, p *pool.Pool) (Pressure, error) {
	if isServed := p.Err() == nil; !isServed || g.HasHeadroom(ctx, p) {
		return Pressure{}, nil
	}
	measure := func() (Space, error) {
		return op.Get(ctx, g.runner(), func(ctx context.Context) (Space, error) { return g.Measure(ctx, p) })
	}
	s, err := measure()
	if err == nil && s.expected() < g.criticalLevel(p, s) {
		if err = g.evictAround(ctx, p); err == nil {
			s, err = measure()
		}
	}
	if err != nil {
		return Pressure{}, err
	}
	pressure := Pressure{IsLow: s.BelowHeadroom() > 0, FreeBytes: max(0, s.expected())}
	// A job or a backup that pauses the evictions is about to give its own space back.
	if g.AreEvictionsPaused(p) {
		return pressure, nil
	}
	if level := g.criticalLevel(p, s); s.expected() < level {
		pressure.WantedBytes = level + s.floor() - s.expected()
	}
	if s.expected() < s.jobLimit() {
		pressure.EarlyBytes = s.BelowHeadroom()
	}
	return pressure, nil
}

// evictAround lets each trash in the ZFS pool of p evict. It fails only if another eviction is still running, because a
// trash that cannot free its space must not keep the pool full.
func (g *Guard) evictAround(ctx context.Context, p *pool.Pool) error {
	for _, q := range g.sharing(p.Parent) {
		if q.Err() != nil {
			continue
		}
		err := g.trash.CheckHeadroom(ctx, q)
		if errors.Is(err, fault.Busy) {
			return err
		}
		if g.logOnce.IsNewError("trash of "+q.Name, err) {
			g.cfg.Log.WithError(err).WithField("pool", q.Name).Warn("cannot free deleted volumes, will retry")
		}
	}
	return nil
}
