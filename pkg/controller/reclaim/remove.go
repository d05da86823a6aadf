package reclaim

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// Removal describes a deletion that an administrator has confirmed. The volume's class has no effect on it.
type Removal struct {
	// IsKept moves the volume to the trash, or fails if the pool is too full for that. Otherwise the volume is destroyed.
	IsKept bool
	// Check can refuse the removal, and must refuse a published volume. It runs under the volume's lock, before any change.
	// Before a destruction, it runs again once the volume is unmounted, because a program on the host can write until then.
	Check func(context.Context, *record.Volume) error
}

// Remove deletes a volume. Unlike Delete, it returns fault.NotFound for a missing one.
func (rc *Reclaimer) Remove(ctx context.Context, volumeID string, removal Removal) error {
	id, err := rc.pools.ParseVolumeID(volumeID)
	if err != nil {
		return err
	}
	if err := rc.pools.AwaitSnapshots(ctx, id.Pool); err != nil {
		return err
	}
	return rc.pools.Change(op.Spec{What: "discard", Background: true}, id).Do(ctx, func(ctx context.Context) error {
		p, r, err := rc.pools.Load(ctx, id, pool.AllowLocked)
		if err != nil {
			return err
		}
		if err := removal.Check(ctx, r); err != nil {
			return err
		}
		dispose := func(ctx context.Context, p *pool.Pool, r *record.Volume) error {
			if err := removal.Check(ctx, r); err != nil {
				return err
			}
			return rc.destroyer.DestroyOrHide(ctx, p, r)
		}
		if removal.IsKept {
			if err := rc.guard.CheckKeep(ctx, p, r.MayRebind()); err != nil {
				return err
			}
			if err := rc.bin.PrepareToKeep(ctx, p); err != nil {
				return err
			}
			dispose = rc.bin.KeepCopy
		}
		if err := rc.makeIdle(ctx, p, r); err != nil {
			return err
		}
		if err := rc.destroyer.RemoveDataset(ctx, p, r, dispose); err != nil {
			return err
		}
		rc.pools.Log(id).WithField("kept", removal.IsKept).Info("discarded volume")
		return nil
	})
}
