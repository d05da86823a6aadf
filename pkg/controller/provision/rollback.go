package provision

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// attempt records what a CreateVolume call tried to create, so that a failed call can be
// rolled back.
type attempt struct {
	// uuid is the UUID that this call generated for the new volume. A rollback compares it with the
	// dataset's UUID, to avoid removing a volume that an earlier call created.
	uuid string
	// copySource is the source volume of a full copy. It is set only while that volume has a
	// temporary snapshot for the copy.
	copySource *origin
	demand     demand
	// lease is the space of a full copy. It lasts until a failed copy has been removed.
	lease *room.Lease
}

// newUUID generates and records the UUID of the new volume.
func (a *attempt) newUUID() string {
	a.uuid = volume.NewUUID()
	return a.uuid
}

// rollBack removes everything that a failed CreateVolume call created, and returns the
// call's original error. If the removal fails, rollBack returns fault.Unavailable instead,
// so that the orchestrator retries and does not forget the volume.
func (c creation) rollBack(ctx context.Context, p *pool.Pool, cause error) error {
	ctx, cancel := op.Uninterrupted(ctx, c.cfg.Operation)
	defer cancel()
	var err error
	if c.attempt.uuid != "" && fault.Kind(cause) != fault.Exists {
		err = c.removeCreated(ctx, p)
	}
	if err == nil && (c.isFullCopy() || c.Params.Encrypted) {
		err = c.destroyer.DeleteCopy(ctx, c.id)
	}
	if err != nil {
		return fault.New(fault.Unavailable, "%w; cannot remove the unfinished volume (%v): retry", cause, err)
	}
	c.destroyCopySnapshot(ctx)
	if fault.Kind(cause) == nil { // an earlier call that timed out may have created the volume
		if _, _, err := c.pools.Load(ctx, c.id, pool.AnyState); fault.Kind(err) != fault.NotFound {
			return fault.Pending(cause)
		}
	}
	return cause
}

// removeCreated removes the volume if the current CreateVolume call created it. There is no
// export to remove: the volume has been locked since its creation, so it cannot have been
// published.
func (c creation) removeCreated(ctx context.Context, p *pool.Pool) error {
	d, err := c.cfg.ZFS.Get(ctx, p.Dataset(c.id.Component))
	if errors.Is(err, zfs.ErrNotExist) || errors.Is(err, zfs.ErrBadValue) { // ErrBadValue means that the name is invalid, so the dataset cannot exist
		return nil
	}
	if err != nil {
		return err
	}
	if r, ours := record.Read(c.id, d); ours && r.UUID == c.attempt.uuid {
		return c.destroyer.RemoveDataset(ctx, p, r, c.destroyer.DestroyOrHide)
	}
	return nil
}
