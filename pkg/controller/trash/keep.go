package trash

import (
	"context"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// PrepareToKeep checks that the pool has its floor, and creates the datasets that Keep and a later eviction need.
func (b *Bin) PrepareToKeep(ctx context.Context, p *pool.Pool) error {
	if err := b.guard.CheckKeep(ctx, p, true); err != nil {
		return err
	}
	if err := b.pools.CreateContainer(ctx, p.Dataset(record.TombstoneDir)); err != nil {
		return err
	}
	return b.pools.CreateContainer(ctx, p.Dataset(record.IncomingDir))
}

// Keep moves a replaced volume to the trash, and guards it like one with rebind. Unlike Put, it never destroys a volume.
// The volume gets a new identity, so that no old mount can reach it if it returns.
func (b *Bin) Keep(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	return b.keep(ctx, p, r, record.WasReplaced)
}

// KeepCopy is like Keep for a copy that a user has given up. A full pool evicts it like any deleted volume of its class.
func (b *Bin) KeepCopy(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	if hasClaim := record.ReadOwner(r.Dataset).Claim != ""; !hasClaim {
		return b.keep(ctx, p, r, record.WasDiscarded)
	}
	choice, err := r.DiscardChoice(p.ImportState().Role.Generation, time.Now()).Settings()
	if err != nil {
		return err
	}
	return b.keep(ctx, p, r, record.WasDiscarded, choice...)
}

func (b *Bin) keep(ctx context.Context, p *pool.Pool, r *record.Volume, reason record.TrashReason, further ...zfs.Setting) error {
	identity, err := record.NewIdentity(r.Dataset, volume.NewUUID())
	if err != nil {
		return err
	}
	now := time.Now().UTC()
	r.Trash = &record.TrashMark{At: now, Until: now.Add(max(b.Retention(r).Time, volume.DefaultKeepDeleted)), IsClaimed: reason == record.WasReplaced, Reason: reason}
	return b.markAndMove(ctx, p, r, append(identity, further...)...)
}
