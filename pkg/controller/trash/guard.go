package trash

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// holdTime is how far Hold moves an expiry ahead. It does so when half of this time is left.
const holdTime = 24 * time.Hour

// Hold keeps a volume in the trash for a claim that may have to wait. The caller must have locked the volume, and must
// repeat the call while the claim waits. Hold only logs a failure, because the claim may still bind.
func (b *Bin) Hold(ctx context.Context, r *record.Volume) { b.HoldFor(ctx, r, holdTime/2) }

// HoldFor is like Hold, but keeps the volume for at least a given time.
func (b *Bin) HoldFor(ctx context.Context, r *record.Volume, least time.Duration) {
	mark, least := *r.Trash, max(least, holdTime/2)
	isNear := time.Until(mark.Until) < least
	neverExpires := mark.Until.IsZero()
	isHeldLongEnough := mark.IsClaimed && !isNear
	if neverExpires || isHeldLongEnough {
		return
	}
	mark.IsClaimed = true
	if isNear {
		mark.Until = time.Now().UTC().Add(least + holdTime/2)
	}
	s, err := mark.Setting()
	if err == nil {
		err = b.cfg.ZFS.Set(ctx, r.Dataset.Name, s)
	}
	if err != nil && !errors.Is(err, zfs.ErrNotExist) {
		b.pools.Log(r.ID).WithError(err).Warn("cannot hold a deleted volume for its claim")
	}
	b.trashes[b.pools.Find(r.ID.Pool)].changed.Store(true)
}

// guardedVolumes returns the volumes in the trash that only a pool below its floor evicts. It runs no command.
func guardedVolumes(p *pool.Pool) []*record.Volume {
	return slices.DeleteFunc(inTrash(p.Index.ListTombstones()), func(r *record.Volume) bool { return !r.IsGuarded() })
}

// NeedsFloor reports whether p, or a pool that shares its space, has an only copy that would go below the floor.
// It runs no command.
func (b *Bin) NeedsFloor(p *pool.Pool) bool { return b.needsFloorWithout(p, "") }

// needsFloorWithout is like NeedsFloor, but ignores one dataset in the trash.
func (b *Bin) needsFloorWithout(p *pool.Pool, dataset string) bool {
	counts := func(r *record.Volume) bool { return r.Dataset.Name != dataset }
	return slices.ContainsFunc(b.pools.All(), func(other *pool.Pool) bool {
		return zfs.PoolOf(other.Parent) == zfs.PoolOf(p.Parent) && (slices.ContainsFunc(guardedVolumes(other), counts) || b.hasSavepoints(other))
	})
}

// reserveAgain calls pool.Set.ReserveAgain, unless the reservation would evict another guarded volume or a
// savepoint. The caller must hold the lock of the trash.
func (b *Bin) reserveAgain(ctx context.Context, p *pool.Pool, r *record.Volume, finalName string) (warning string, err error) {
	warning, err = b.pools.ReserveAgain(ctx, r, finalName)
	missing := r.MissingReservation(class.SizeSettings(r.Params, r.SizeBytes))
	if warning != "" || err != nil {
		return warning, err
	}
	hasTakenSpace := !r.Params.Thin && len(missing) > 0
	if !hasTakenSpace || !b.needsFloorWithout(p, r.Dataset.Name) {
		return "", nil
	}
	// Only ZFS can compute the reservation of a zvol, so this check comes second.
	free, err := b.guard.Measure(ctx, p)
	if err == nil && free.BelowFloor() == 0 {
		return "", nil
	}
	err = errors.Join(err, b.cfg.ZFS.Set(ctx, r.Dataset.Name, zfs.Setting{Name: "refreservation", Value: "none"}))
	return fmt.Sprintf("the reservation of volume %s would evict a deleted volume with rebind or the snapshot of a rebind: %s", r.ID, pool.ReserveRemedy(missing[0], finalName)),
		pool.WrapError(err, "reserve the space of volume %s", r.ID)
}
