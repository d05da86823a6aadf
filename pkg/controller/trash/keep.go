package trash

import (
	"context"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// CheckCanKeep returns fault.Exhausted for a pool below its floor, which would evict a kept volume at once. If a quota is
// the cause, ZFS would not even rename the volume.
func (b *Bin) CheckCanKeep(ctx context.Context, p *pool.Pool) error {
	return b.checkFree(ctx, p, space.floor)
}

// CheckCanKeepCopy is like CheckCanKeep for KeepCopy. A pool below its headroom evicts a volume without rebind at once.
func (b *Bin) CheckCanKeepCopy(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	if r.MayRebind() {
		return b.CheckCanKeep(ctx, p)
	}
	return b.checkFree(ctx, p, space.headroom)
}

func (b *Bin) checkFree(ctx context.Context, p *pool.Pool, limit func(space) int64) error {
	room, err := b.readSpace(ctx, p)
	if needed := limit(room) + metadataBytes; err == nil && room.available < needed {
		return fault.New(fault.Exhausted, "pool %s has only %s free, so its trash could not keep the present data: free up %s or more, or raise the quota",
			p.Name, volume.Size(max(0, room.available)).Rounded(), volume.Size(needed-room.available).Rounded())
	}
	return err
}

// PrepareToKeep calls CheckCanKeep, and creates the datasets that Keep and a later eviction need.
func (b *Bin) PrepareToKeep(ctx context.Context, p *pool.Pool) error {
	if err := b.CheckCanKeep(ctx, p); err != nil {
		return err
	}
	if err := b.pools.CreateContainer(ctx, p.Dataset(record.TombstoneDir)); err != nil {
		return err
	}
	return b.pools.CreateContainer(ctx, p.Dataset(record.IncomingDir))
}

// Keep moves a replaced or discarded volume to the trash, and guards it like one with rebind. Unlike Put, it never destroys a volume.
// The volume gets a new identity, so that no old mount can reach it if it returns.
func (b *Bin) Keep(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	return b.keep(ctx, p, r, true)
}

// KeepCopy is like Keep for a copy that a user has given up. A full pool evicts it like any deleted volume of its class.
func (b *Bin) KeepCopy(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	return b.keep(ctx, p, r, false)
}

func (b *Bin) keep(ctx context.Context, p *pool.Pool, r *record.Volume, isClaimed bool) error {
	identity, err := record.NewIdentity(r.Dataset, volume.NewUUID())
	if err != nil {
		return err
	}
	now := time.Now().UTC()
	keep, _ := r.Retention()
	r.Trash = &record.TrashMark{At: now, Until: now.Add(max(keep, class.KeepForRebind)), IsClaimed: isClaimed}
	return b.markAndMove(ctx, p, r, identity...)
}
