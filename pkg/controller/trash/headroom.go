package trash

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/room"
)

// trashInterval is how often WatchSpace reads the free space of a pool whose trash is not empty.
const trashInterval = 5 * time.Second

// floorShortfall returns the bytes that the pool lacks for its floor, or zero if freeable bytes would not restore it.
func floorShortfall(free room.Space, freeable int64) int64 {
	if free.BelowFloor() <= freeable {
		return free.BelowFloor()
	}
	return 0
}

// headroomShortfall returns the bytes to evict so that running workloads have room, given that
// the trash can free a number of bytes. If the trash cannot restore the headroom, the floor still
// protects the live volumes from a full pool. The result is zero if the headroom is free or out of reach.
func headroomShortfall(free room.Space, freeable int64) int64 {
	if free.BelowHeadroom() <= freeable {
		return free.BelowHeadroom()
	}
	return floorShortfall(free, freeable)
}

// restoreHeadroom evicts deleted volumes if that gives the pool its headroom back. The caller must
// hold the lock of the trash.
func (b *Bin) restoreHeadroom(ctx context.Context, p *pool.Pool) error {
	for !b.guard.AreEvictionsPaused(p) && b.keepsData(p) {
		free, err := b.guard.Measure(ctx, p)
		if err != nil {
			return err
		}
		// A pool can lack its headroom for months. Skip the costly listing unless it can matter.
		sum, complete := b.trashes[p].size(inTrash(p.Index.ListTombstones()))
		if !complete {
			sum = size{math.MaxInt64, math.MaxInt64}
		}
		needsSavepoints := free.BelowFloor() > 0 && b.hasSavepoints(p)
		needsTrash := headroomShortfall(free, sum.freeable) > 0
		needsGuarded := floorShortfall(free, sum.total) > 0
		if !needsTrash && !needsGuarded && !needsSavepoints {
			return nil
		}
		g, _, err := b.measureTrash(ctx, p)
		if err != nil {
			return err
		}
		if shortfall := headroomShortfall(free, g.gain(g.trash)); shortfall > 0 {
			_, err = b.evict(ctx, p, g, shortfall)
			return err
		}
		if needsSavepoints {
			var hasYielded bool
			hasYielded, err = b.yieldSavepoint(ctx, p, g, free.BelowFloor())
			if hasYielded {
				continue
			}
			if errors.Is(err, fault.Busy) {
				return err
			}
		}
		g = g.withGuarded()
		_, failures := b.evict(ctx, p, g, floorShortfall(free, g.gain(g.trash)))
		return errors.Join(err, failures)
	}
	return nil
}

// keepsData reports whether a pool may have deleted volumes or savepoints. It runs no command.
func (b *Bin) keepsData(p *pool.Pool) bool { return HasVolumes(p) || b.hasSavepoints(p) }

// Clean removes the expired volumes and savepoints, and then restores the headroom. changed is
// false if no tombstone has changed since the previous call.
func (b *Bin) Clean(ctx context.Context, p *pool.Pool, changed bool) {
	t := b.trashes[p]
	if changed {
		t.changed.Store(true)
	}
	if !b.keepsData(p) {
		return
	}
	b.logTrashError(p, b.pools.Background("clean trash", p.Name, LockKey(p)).Do(ctx, func(ctx context.Context) error {
		failures := b.expireSavepoints(ctx, p)
		if !t.needsListing(p) {
			return errors.Join(failures, b.restoreHeadroom(ctx, p))
		}
		_, list, err := b.measureTrash(ctx, p)
		t.changed.Store(err != nil)
		if err != nil {
			return errors.Join(failures, err)
		}
		t.cleaned = list
		expired, postponed := t.expiry.check(list, currentInstant())
		for _, e := range postponed {
			b.pools.Log(e.record.ID).WithField("expired", e.Expires.Format(time.RFC3339)).
				Warn("keeping an overdue volume in the trash for another period, because the clock may be wrong")
		}
		for _, e := range expired {
			failures = errors.Join(failures, b.expire(ctx, p, e))
		}
		return errors.Join(failures, b.restoreHeadroom(ctx, p))
	}))
}

// expire removes an expired volume, unless a claim has found it since the listing.
func (b *Bin) expire(ctx context.Context, p *pool.Pool, e trashed) error {
	remove := func(ctx context.Context) error {
		err := b.discard(ctx, p, e)
		if err == nil {
			b.pools.Log(e.record.ID).Info("removed expired volume from the trash")
		}
		return err
	}
	if !e.record.IsGuarded() {
		return remove(ctx)
	}
	return b.pools.Background("expire deleted volume", p.Name, e.ID).Do(ctx, func(ctx context.Context) error {
		r, err := b.readTrashed(ctx, p, e.TrashEntry)
		if r == nil || !r.Trash.Until.Equal(e.Expires) {
			return err
		}
		return remove(ctx)
	})
}

// needsListing reports whether Clean must read the trash from ZFS. The caller must hold the lock of
// the trash.
func (t *trashState) needsListing(p *pool.Pool) bool {
	if expired, _ := t.expiry.check(t.cleaned, currentInstant()); len(expired) > 0 || t.changed.Load() {
		return true
	}
	// Writes to a live volume post no event, but add to the space that its deleted clones can free.
	return room.LastKnown(p).BelowHeadroom() > 0 && hasLiveOrigin(p.Index.ListTombstones())
}

// WatchSpace calls CheckHeadroom between reconciles, unless the pool clearly has its headroom. It runs
// until ctx ends.
func (b *Bin) WatchSpace(ctx context.Context, p *pool.Pool) {
	op.Every(ctx, trashInterval, func() bool {
		if p.Err() == nil && b.keepsData(p) && !b.guard.HasHeadroom(ctx, p) {
			b.logTrashError(p, b.CheckHeadroom(ctx, p))
		}
		return true
	})
}

// CheckHeadroom evicts deleted volumes if that gives a pool its headroom back.
func (b *Bin) CheckHeadroom(ctx context.Context, p *pool.Pool) error {
	return b.lockTrash(p).Do(ctx, func(ctx context.Context) error { return b.restoreHeadroom(ctx, p) })
}

func (b *Bin) logTrashError(p *pool.Pool, err error) {
	if !errors.Is(err, fault.Busy) && !errors.Is(err, context.Canceled) && b.logOnce.IsNewError(LockKey(p), err) {
		b.cfg.Log.WithError(err).WithField("pool", p.Name).Warn("cannot free deleted volumes, will retry")
	}
}
