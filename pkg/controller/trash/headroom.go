package trash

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
	// trashInterval is how often WatchSpace reads the free space of a pool whose trash is not
	// empty.
	trashInterval = 5 * time.Second
	// maxHeadroom is the upper limit of the headroom, in bytes.
	maxHeadroom = 100 << 30
)

// space describes the space that the volumes below a parent dataset can use.
type space struct {
	// available counts the bytes that are free now, and is negative if the parent exceeds its
	// quota. expected adds the bytes that ZFS is still freeing.
	available, expected int64
	total               int64
}

// Headroom returns the free space below which a pool of the given size evicts its trash.
func Headroom(totalBytes int64) int64 { return min(totalBytes/10, maxHeadroom) }

// Floor returns the free space below which a pool of the given size also evicts volumes with rebind.
func Floor(totalBytes int64) int64 { return Headroom(totalBytes) / 10 }

func (room space) headroom() int64 { return Headroom(room.total) }

func (room space) floor() int64 { return Floor(room.total) }

// floorShortfall returns the bytes that the pool lacks for its floor, or zero if freeable bytes would not restore it.
func (room space) floorShortfall(freeable int64) int64 {
	if shortfall := room.floor() - room.expected; shortfall <= freeable {
		return max(0, shortfall)
	}
	return 0
}

// headroomShortfall returns the bytes to evict so that running workloads have room, given that
// the trash can free a number of bytes. The headroom is a tenth of the pool. If the trash cannot
// restore that much, a tenth of the headroom still protects the live volumes from a full pool.
// The result is zero if the headroom is free or out of reach.
func (room space) headroomShortfall(freeable int64) int64 {
	if shortfall := room.headroom() - room.expected; shortfall <= freeable {
		return max(0, shortfall)
	}
	return room.floorShortfall(freeable)
}

// readSpace returns the free space of a pool. It reads the bytes that ZFS is still freeing
// before it reads the available bytes. In the opposite order, bytes that are freed in between
// would be missed, and a volume could be evicted needlessly.
func (b *Bin) readSpace(ctx context.Context, p *pool.Pool) (space, error) {
	freeing, err := b.cfg.Host.Freeing(ctx, p.Parent)
	if err != nil {
		return space{}, pool.WrapParentError(p, err, "read the free space of pool %q", p.Name)
	}
	d, err := b.cfg.ZFS.Get(ctx, p.Parent)
	if err != nil {
		return space{}, pool.WrapParentError(p, err, "read the free space of pool %q", p.Name)
	}
	p.RecordUsage(d)
	mounted, _ := d.Value("mounted")
	hasOwnLimits := d.Bytes("refquota") > 0 || d.Bytes("refreservation") > 0
	b.trashes[p].canPeek.Store(mounted == "yes" && !hasOwnLimits)
	available := d.Bytes("available")
	if hasOwnLimits {
		// These properties change the available space of the parent itself, but not that of the
		// volumes below it. Read the available space of a child instead.
		available, err = b.cfg.Host.Available(ctx, p.Dataset(record.TombstoneDir))
	}
	if quota := d.Bytes("quota"); quota > 0 {
		available = min(available, quota-d.Bytes("used"))
	}
	return space{available, available + freeing, d.Bytes("used") + available},
		pool.WrapParentError(p, err, "read the free space of pool %q", p.Name)
}

// restoreHeadroom evicts deleted volumes if that gives the pool its headroom back. The caller must
// hold the lock of the trash.
func (b *Bin) restoreHeadroom(ctx context.Context, p *pool.Pool) error {
	for b.trashes[p].pauses.Load() == 0 && b.keepsData(p) {
		room, err := b.readSpace(ctx, p)
		if err != nil {
			return err
		}
		// A pool can lack its headroom for months. Skip the costly listing unless it can matter.
		sum, complete := b.trashes[p].size(inTrash(p.Index.ListTombstones()))
		if !complete {
			sum = size{room.total, room.total}
		}
		needsSavepoints := room.expected < room.floor() && b.hasSavepoints(p)
		if room.headroomShortfall(sum.freeable) == 0 && room.floorShortfall(sum.total) == 0 && !needsSavepoints {
			return nil
		}
		g, _, err := b.measureTrash(ctx, p)
		if err != nil {
			return err
		}
		if shortfall := room.headroomShortfall(g.gain(g.trash)); shortfall > 0 {
			_, err = b.evict(ctx, p, g, shortfall)
			return err
		}
		if needsSavepoints {
			var hasYielded bool
			if hasYielded, err = b.yieldSavepoint(ctx, p, g, room.floor()-room.expected); hasYielded {
				continue
			} else if errors.Is(err, fault.Busy) {
				return err
			}
		}
		g = g.withGuarded()
		_, failures := b.evict(ctx, p, g, room.floorShortfall(g.gain(g.trash)))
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
		if t.changed.Store(err != nil); err != nil {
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
	used, available := p.Usage()
	room := space{available, available, used + available}
	return room.headroomShortfall(room.total) > 0 && hasLiveOrigin(p.Index.ListTombstones())
}

// WatchSpace calls CheckHeadroom between reconciles, unless the pool clearly has its headroom. It runs
// until ctx ends.
func (b *Bin) WatchSpace(ctx context.Context, p *pool.Pool) {
	op.Every(ctx, trashInterval, func() bool {
		if p.Err() == nil && b.keepsData(p) && !b.hasHeadroom(ctx, p) {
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
