package reclaim

import (
	"context"
	"errors"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

const (
	// trashInterval is how often Run reads the free space of a pool whose trash is not empty.
	trashInterval = 5 * time.Second
	// maxHeadroom is the upper limit of the headroom, in bytes.
	maxHeadroom = 100 << 30
)

// space describes the space that the volumes below a parent dataset can use.
type space struct {
	// The field "available" counts the bytes that are free now, and is negative if the parent
	// exceeds its quota. The field "expected" adds the bytes that ZFS is still freeing.
	available, expected int64
	total               int64
}

// headroomShortfall returns the bytes to evict so that running workloads have room, given that
// the trash can free a number of bytes. The headroom is a tenth of the pool. If the trash cannot
// restore that much, a tenth of the headroom still protects the live volumes from a full pool.
// The result is zero if the headroom is free or out of reach.
func (room space) headroomShortfall(freeable int64) int64 {
	headroom := min(room.total/10, maxHeadroom)
	for _, goal := range []int64{headroom, headroom / 10} {
		if shortfall := goal - room.expected; shortfall <= freeable {
			return max(0, shortfall)
		}
	}
	return 0
}

// readSpace returns the free space of a pool. It reads the bytes that ZFS is still freeing
// before it reads the available bytes. In the opposite order, bytes that are freed in between
// would be missed, and a volume could be evicted needlessly.
func (rc *Reclaimer) readSpace(ctx context.Context, p *pool.Pool) (space, error) {
	freeing, err := rc.cfg.Host.Freeing(ctx, p.Parent)
	if err != nil {
		return space{}, pool.WrapParentError(err, "read the free space of pool %q", p.Name)
	}
	d, err := rc.cfg.ZFS.Get(ctx, p.Parent)
	if err != nil {
		return space{}, pool.WrapParentError(err, "read the free space of pool %q", p.Name)
	}
	p.RecordUsage(d)
	available := d.Bytes("available")
	if d.Bytes("refquota") > 0 || d.Bytes("refreservation") > 0 {
		// These properties change the available space of the parent itself, but not that of the
		// volumes below it. Read the available space of a child instead.
		available, err = rc.cfg.Host.Available(ctx, p.Dataset(record.TombstoneDir))
	}
	if quota := d.Bytes("quota"); quota > 0 {
		available = min(available, quota-d.Bytes("used"))
	}
	return space{available, available + freeing, d.Bytes("used") + available},
		pool.WrapParentError(err, "read the free space of pool %q", p.Name)
}

// restoreHeadroom evicts deleted volumes if that gives the pool its headroom back. The caller must
// hold the lock of the trash.
func (rc *Reclaimer) restoreHeadroom(ctx context.Context, p *pool.Pool) error {
	if rc.trashes[p].pauses.Load() > 0 || !HasTrash(p) {
		return nil
	}
	room, err := rc.readSpace(ctx, p)
	if err != nil {
		return err
	}
	// A pool can lack its headroom for months. Skip the costly listing unless it can matter.
	freeable, complete := rc.trashes[p].size(inTrash(p.Index.ListTombstones()))
	if !complete {
		freeable = room.total
	}
	if room.headroomShortfall(freeable) == 0 {
		return nil
	}
	g, _, err := rc.measureTrash(ctx, p)
	if err != nil {
		return err
	}
	_, err = rc.evict(ctx, p, g, room.headroomShortfall(g.gain(g.trash)))
	return err
}

// cleanTrash removes the expired volumes from the trash, and then restores the headroom.
func (rc *Reclaimer) cleanTrash(ctx context.Context, p *pool.Pool) {
	if !HasTrash(p) {
		return
	}
	rc.logTrashError(p, rc.pools.Background("clean trash", p.Name, trashKey(p)).Do(ctx, func(ctx context.Context) error {
		_, list, failures := rc.measureTrash(ctx, p)
		if failures != nil {
			return failures
		}
		expired, postponed := rc.trashes[p].expiry.check(list, currentInstant())
		for _, e := range postponed {
			rc.pools.Log(e.record.ID).WithField("expired", e.Expires.Format(time.RFC3339)).
				Warn("keeping an overdue volume in the trash for another period, because the clock may be wrong")
		}
		for _, e := range expired {
			if err := rc.discard(ctx, p, e); err != nil {
				failures = errors.Join(failures, err)
				continue
			}
			rc.pools.Log(e.record.ID).Info("removed expired volume from the trash")
		}
		return errors.Join(failures, rc.restoreHeadroom(ctx, p))
	}))
}

// WatchSpace calls CheckHeadroom between reconciles. It runs until ctx ends.
func (rc *Reclaimer) WatchSpace(ctx context.Context, p *pool.Pool) {
	op.Every(ctx, trashInterval, func() bool {
		if p.Err() == nil && HasTrash(p) {
			rc.logTrashError(p, rc.CheckHeadroom(ctx, p))
		}
		return true
	})
}

// CheckHeadroom evicts deleted volumes if that gives a pool its headroom back.
func (rc *Reclaimer) CheckHeadroom(ctx context.Context, p *pool.Pool) error {
	return rc.lockTrash(p).Do(ctx, func(ctx context.Context) error { return rc.restoreHeadroom(ctx, p) })
}

func (rc *Reclaimer) logTrashError(p *pool.Pool, err error) {
	if !errors.Is(err, fault.Busy) && !errors.Is(err, context.Canceled) && rc.logOnce.IsNewError(trashKey(p), err) {
		rc.cfg.Log.WithError(err).WithField("pool", p.Name).Warn("cannot free deleted volumes, will retry")
	}
}
