package provision

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ExpandRequest holds the arguments of Expand.
type ExpandRequest struct {
	VolumeID string
	Size     volume.Range
	// Capability describes how the volume is used. It is optional.
	Capability *volume.Capability
}

// Expand grows a volume, even while it is published. It returns the new size and whether the
// node must also expand the volume. It succeeds if the volume is already large enough.
// A disk that a local pod has mounted may have to wait: see localaccess.Local.CheckResize.
//
// Only an export.Resizer needs an update. The NFS server reports a new quota immediately.
// LIO reads the zvol's current size each time it needs the size (iblock_get_blocks in
// drivers/target/target_core_iblock.c), so the node only has to rescan the disk.
//
// If the range cannot be satisfied, exceeds a quota, or the pool lacks space, Expand returns fault.Range and
// changes nothing. It avoids fault.Exhausted, because after that error external-resizer does
// not let the user request a smaller size.
func (pr *Provisioner) Expand(ctx context.Context, req ExpandRequest) (bytes int64, node bool, err error) {
	id, err := pr.pools.ParseVolumeID(req.VolumeID)
	if err != nil {
		return 0, false, err
	}
	if err := req.Size.Check(); err != nil {
		return 0, false, err
	}
	if req.Size == (volume.Range{}) {
		return 0, false, fault.New(fault.Invalid, "the capacity range is empty: set required_bytes or limit_bytes")
	}
	r, err := op.Get(ctx, pr.pools.Change(op.Spec{What: "ControllerExpandVolume"}, id), func(ctx context.Context) (expansion, error) {
		rec, parent, err := pr.loadWithParent(ctx, id)
		if err == nil && req.Capability != nil {
			err = class.CheckCapability(rec.Params.Protocol, *req.Capability)
		}
		if err == nil {
			err = pr.checkQuotas(ctx, rec, parent, req.Size)
		}
		if err == nil {
			err = pr.checkGrowth(rec, req.Size)
		}
		if err != nil {
			return expansion{}, err
		}
		size, err := pr.expandWithRoom(ctx, rec, parent, req.Size)
		if err == nil {
			err = pr.cfg.ResizeExport(ctx, rec, size)
		}
		return expansion{size, rec.Params.Kind() == volume.Disk}, err
	})
	return r.bytes, r.onNode, err
}

// expansion holds the results of Expand.
type expansion struct {
	bytes  int64
	onNode bool
}

// checkGrowth returns an error if the volume or its reservation would have to grow, but must not.
// It runs first, so that a refused expansion evicts nothing from the trash.
func (pr *Provisioner) checkGrowth(r *record.Volume, size volume.Range) error {
	isReserved := r.Params.Thin || r.Dataset.Bytes("refreservation") >= r.SizeBytes
	if bytes, err := r.ExpandedSize(size); err != nil || bytes == r.SizeBytes && isReserved {
		return err
	}
	return pr.pools.CheckResize(r)
}

// expandWithRoom calls expand, and evicts deleted volumes if the expansion needs their space.
func (pr *Provisioner) expandWithRoom(ctx context.Context, r *record.Volume, parent zfs.Dataset, size volume.Range) (bytes int64, err error) {
	id, p, first := r.ID, pr.pools.Find(r.ID.Pool), true
	needs := func(ctx context.Context) (room.Needs, error) {
		wanted, err := r.ExpandedSize(size)
		if err != nil {
			return nil, err
		}
		reserved, err := room.ReservedBytes(ctx, pr.cfg.Host, p, r.Params, wanted)
		return room.Needs{p: max(0, additionalSpace(r.Dataset, reserved))}, err
	}
	err = pr.guard.WithRoom(ctx, func() (err error) {
		if !first {
			if r, parent, err = pr.loadWithParent(ctx, id); err != nil {
				return err
			}
		}
		first = false
		release, err := pr.guard.Admit(ctx, p, needs)
		if err != nil {
			return err
		}
		defer release()
		bytes, err = pr.expand(ctx, r, parent, size)
		return err
	}, needs)
	return bytes, err
}

// expand grows a volume to satisfy the range. It also repairs the reservation of a thick
// volume after an interrupted call.
func (pr *Provisioner) expand(ctx context.Context, r *record.Volume, parent zfs.Dataset, size volume.Range) (int64, error) {
	bytes, err := r.ExpandedSize(size)
	if err != nil {
		return 0, err
	}
	list := class.SizeSettings(r.Params, bytes)
	if bytes == r.SizeBytes {
		list = r.MissingReservation(list)
		if pr.pools.CheckResize(r) != nil {
			list = nil // checkGrowth has found a reservation, and computing it again is not safe now
		}
	}
	if list, err = r.ExpandedClaims(size.RequiredBytes, bytes).AppendTo(list); err != nil {
		return 0, err
	}
	if len(list) == 0 {
		return bytes, nil
	}
	if free, ok := availableSpace(r.Dataset, parent); ok && !r.Params.Thin && additionalSpace(r.Dataset, bytes) > free {
		return 0, fault.New(fault.Range, "cannot expand volume %s to %s: %w: the reservation needs %s more, but dataset %s has only %s left; free up space or request a smaller size",
			r.ID, volume.Size(bytes), zfs.ErrNoSpace, volume.Size(additionalSpace(r.Dataset, bytes)), parent.Name, volume.Size(free))
	}
	if r.Dataset.Type() == zfs.Volume {
		// A zvol stores its size in its encrypted data, so resizing needs the key.
		done, err := pr.keys.Use(ctx, r)
		if err != nil {
			// Do not return fault.Precondition, which external-resizer takes to mean that the volume
			// is in use.
			return 0, fault.New(fault.Unavailable, "%w", err)
		}
		defer done()
	}
	if err := pr.pools.Resize(ctx, r, list); err != nil {
		return 0, pr.undoExpansion(ctx, r, bytes, err)
	}
	return bytes, nil
}

// undoExpansion handles a failed expansion. If ZFS refused the new size, undoExpansion
// restores the old size, because `zfs set` may have applied some of the properties.
// Shrinking back is safe, because no node has rescanned the disk yet.
//
// After any other failure, the state of the dataset is unknown. Nothing is restored, and a
// retry completes the expansion.
func (pr *Provisioner) undoExpansion(ctx context.Context, r *record.Volume, bytes int64, cause error) error {
	// ZFS refuses a size with ErrNoSpace if the pool is full, and with ErrBadValue if the new
	// quota is smaller than the space already in use.
	if !errors.Is(cause, zfs.ErrNoSpace) && !errors.Is(cause, zfs.ErrBadValue) {
		return pool.WrapError(cause, "expand volume %s to %s", r.ID, volume.Size(bytes))
	}
	refused := fault.New(fault.Range, "cannot expand volume %s to %s: %w", r.ID, volume.Size(bytes), cause)
	if bytes == r.SizeBytes && r.DatasetKind() == volume.Disk {
		return refused // the size is unchanged
	}
	if err := pr.pools.Resize(ctx, r, r.SizeBefore()); err != nil {
		return fault.New(fault.Range, "%w; the rollback also failed: %s; retry the request", refused, err)
	}
	return refused
}

// additionalSpace returns how many more bytes a thick volume needs from its parent to reach
// the given size. It excludes zvol metadata.
func additionalSpace(d zfs.Dataset, bytes int64) int64 {
	own := d.Bytes("usedbydataset")
	return max(bytes, own) - max(d.Bytes("refreservation"), own)
}

// availableSpace returns how many more bytes d can reserve in its parent dataset. It returns
// false if the amount cannot be calculated because someone set a quota or reservation by
// hand.
func availableSpace(d, parent zfs.Dataset) (int64, bool) {
	if parent.Bytes("refquota") > 0 || d.Bytes("reservation") > 0 {
		return 0, false
	}
	return parent.Bytes("available") - parent.Bytes("usedbyrefreservation"), true
}

// loadWithParent reads a volume and its parent dataset. Unlike pool.Set.Load, it does not check
// that the volume's UUID is unique.
func (pr *Provisioner) loadWithParent(ctx context.Context, id volume.ID) (*record.Volume, zfs.Dataset, error) {
	p, err := pr.pools.Usable(id.Pool)
	if err != nil {
		return nil, zfs.Dataset{}, err
	}
	d, above, err := pr.cfg.ZFS.GetWithParent(ctx, p.Dataset(id.Component))
	if err != nil {
		return nil, zfs.Dataset{}, pool.WrapError(err, "read volume %s", id)
	}
	r, err := record.ParseUsable(id, d)
	return r, above, err
}
