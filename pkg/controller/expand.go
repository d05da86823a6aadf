package controller

import (
	"context"
	"errors"
	"strconv"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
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
//
// Expand does not have to update the export. The NFS server reports a new quota immediately.
// LIO reads the zvol's current size each time it needs the size (iblock_get_blocks in
// drivers/target/target_core_iblock.c), so the node only has to rescan the disk.
//
// If the range cannot be satisfied or the pool lacks space, Expand returns fault.Range and
// changes nothing. It avoids fault.Exhausted, because after that error external-resizer does
// not let the user request a smaller size.
func (s *Service) Expand(ctx context.Context, req ExpandRequest) (bytes int64, node bool, err error) {
	id, err := s.parseVolumeID(req.VolumeID)
	if err != nil {
		return 0, false, err
	}
	if err := req.Size.Check(); err != nil {
		return 0, false, err
	}
	if req.Size == (volume.Range{}) {
		return 0, false, fault.New(fault.Invalid, "the capacity range is empty: set required_bytes or limit_bytes")
	}
	r, err := op.Get(ctx, s.change(op.Spec{What: "ControllerExpandVolume"}, id), func(ctx context.Context) (expansion, error) {
		rec, parent, err := s.loadWithParent(ctx, id)
		if err == nil && req.Capability != nil {
			err = class.CheckCapability(rec.params.Protocol, *req.Capability)
		}
		if err != nil {
			return expansion{}, err
		}
		size, err := s.expandWithRoom(ctx, rec, parent, req.Size)
		return expansion{size, rec.params.Kind() == volume.Disk}, err
	})
	return r.bytes, r.onNode, err
}

// expansion holds the results of Expand.
type expansion struct {
	bytes  int64
	onNode bool
}

// expandWithRoom calls expand, and evicts deleted volumes if the expansion needs their space.
func (s *Service) expandWithRoom(ctx context.Context, r *record, parent zfs.Dataset, size volume.Range) (bytes int64, err error) {
	id, first := r.id, true
	err = s.withRoom(ctx, func() (err error) {
		if !first {
			if r, parent, err = s.loadWithParent(ctx, id); err != nil {
				return err
			}
		}
		first = false
		bytes, err = s.expand(ctx, r, parent, size)
		return err
	}, func(ctx context.Context) (spaceNeeds, error) {
		wanted, err := r.expandedSize(size)
		if err != nil {
			return nil, err
		}
		p := s.find(id.Pool)
		reserved, err := reservedBytes(ctx, s.cfg.Host, p, r.params, wanted)
		return spaceNeeds{p: max(0, additionalSpace(r.dataset, reserved))}, err
	})
	return bytes, err
}

// expand grows a volume to satisfy the range. It also repairs the reservation of a thick
// volume after an interrupted call.
func (s *Service) expand(ctx context.Context, r *record, parent zfs.Dataset, size volume.Range) (int64, error) {
	bytes, err := r.expandedSize(size)
	if err != nil {
		return 0, err
	}
	list := class.SizeSettings(r.params, bytes)
	if bytes == r.sizeBytes {
		list = r.missingReservation(list)
	}
	if list, err = r.expandedClaims(size.RequiredBytes, bytes).appendTo(list); err != nil {
		return 0, err
	}
	if len(list) == 0 {
		return bytes, nil
	}
	if room, ok := availableSpace(r.dataset, parent); ok && !r.params.Thin && additionalSpace(r.dataset, bytes) > room {
		return 0, fault.New(fault.Range, "cannot expand volume %s to %s: %w: the reservation needs %s more, but dataset %s has only %s left; free up space or request a smaller size",
			r.id, volume.Size(bytes), zfs.ErrNoSpace, volume.Size(additionalSpace(r.dataset, bytes)), parent.Name, volume.Size(room))
	}
	if r.dataset.Type() == zfs.Volume {
		// A zvol stores its size in its encrypted data, so resizing needs the key.
		done, err := s.useKey(ctx, r)
		if err != nil {
			// Do not return fault.Precondition, which external-resizer takes to mean that the volume
			// is in use.
			return 0, fault.New(fault.Unavailable, "%w", err)
		}
		defer done()
	}
	if err := s.resize(ctx, r, list); err != nil {
		return 0, s.undoExpansion(ctx, r, bytes, err)
	}
	return bytes, nil
}

// expandedSize returns the size of the volume after an expansion to the given range.
func (r *record) expandedSize(size volume.Range) (int64, error) {
	if size.RequiredBytes <= r.sizeBytes {
		if size.Contains(r.sizeBytes) {
			return r.sizeBytes, nil
		}
		return 0, fault.New(fault.Range, "volume %s has %s, more than the limit of %s: a volume cannot shrink", r.id, volume.Size(r.sizeBytes), volume.Size(size.LimitBytes))
	}
	if size.RequiredBytes > volume.MaxBytes {
		return 0, fault.New(fault.Range, "%s exceeds the maximum volume size of %s", volume.Size(size.RequiredBytes), volume.Size(volume.MaxBytes))
	}
	block := max(r.dataset.Bytes("volblocksize"), 1)
	bytes := class.RoundUp(size.RequiredBytes, block)
	if !size.Contains(bytes) {
		return 0, fault.New(fault.Range, "the smallest possible size is %s (a multiple of the block size of %s), which is above the limit of %s", volume.Size(bytes), volume.Size(block), volume.Size(size.LimitBytes))
	}
	return bytes, nil
}

// missingReservation filters the list down to the refreservation setting. It returns nil if
// the dataset already has that reservation. The value "auto" for a zvol is always returned,
// because only ZFS can compute the number of bytes that "auto" stands for.
func (r *record) missingReservation(list []zfs.Setting) []zfs.Setting {
	var rest []zfs.Setting
	for _, s := range list {
		if s.Name == "refreservation" && r.dataset.Bytes(s.Name) != class.ParseBytes(s.Value) {
			rest = append(rest, s)
		}
	}
	return rest
}

// undoExpansion handles a failed expansion. If ZFS refused the new size, undoExpansion
// restores the old size, because `zfs set` may have applied some of the properties.
// Shrinking back is safe, because no node has rescanned the disk yet.
//
// After any other failure, the state of the dataset is unknown. Nothing is restored, and a
// retry completes the expansion.
func (s *Service) undoExpansion(ctx context.Context, r *record, bytes int64, cause error) error {
	// ZFS refuses a size with ErrNoSpace if the pool is full, and with ErrBadValue if the new
	// quota is smaller than the space already in use.
	if !errors.Is(cause, zfs.ErrNoSpace) && !errors.Is(cause, zfs.ErrBadValue) {
		return wrapZFSError(cause, "expand volume %s to %s", r.id, volume.Size(bytes))
	}
	refused := fault.New(fault.Range, "cannot expand volume %s to %s: %w", r.id, volume.Size(bytes), cause)
	if err := s.resize(ctx, r, r.sizeBefore()); err != nil {
		return fault.New(fault.Range, "%w; the rollback also failed: %s; retry the request", refused, err)
	}
	return refused
}

// sizeBefore returns the settings that restore the previous size. They lower the reservation
// before the quota, because the reservation must never exceed the quota.
//
// An interrupted call may have raised the quota of a thick filesystem but not its
// reservation. In that case, the quota is reset to the size of the reservation.
func (r *record) sizeBefore() []zfs.Setting {
	reserved, size := r.dataset.Bytes("refreservation"), r.sizeBytes
	before := []zfs.Setting{}
	if !r.params.Thin {
		before = append(before, zfs.Setting{Name: "refreservation", Value: strconv.FormatInt(reserved, 10)})
	}
	if r.dataset.Type() == zfs.Volume {
		return append(before, zfs.Setting{Name: "volsize", Value: strconv.FormatInt(size, 10)})
	}
	if !r.params.Thin && reserved > 0 {
		size = min(size, reserved)
	}
	return append(before, zfs.Setting{Name: "refquota", Value: strconv.FormatInt(size, 10)})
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
