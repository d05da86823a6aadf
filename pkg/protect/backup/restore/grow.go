package restore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// GrowRequest names a volume, and the size that its claim has.
type GrowRequest struct {
	Volume    string `json:"volume"`
	SizeBytes int64  `json:"sizeBytes"`
}

// Grown is the result of Grow.
type Grown struct {
	// SizeBytes is zero if the volume has not changed.
	SizeBytes int64 `json:"sizeBytes,omitempty"`
	// NeedsRestart is true for a published disk, because a node grows the filesystem only when it mounts the disk.
	NeedsRestart bool `json:"needsRestart,omitempty"`
}

// Grow expands a restored volume whose claim has grown since the backup. It ignores a volume that is missing, is large
// enough, or was not restored.
func (h *Host) Grow(ctx context.Context, req GrowRequest) (none Grown, _ error) {
	id, err := h.Pools.ParseVolumeID(req.Volume)
	if err != nil {
		return none, err
	}
	unlock, err := h.finishing.Lock(ctx, id.String())
	if err != nil {
		return none, fmt.Errorf("cannot wait for the restore of volume %s: %w", id, err)
	}
	defer unlock()
	v, isIntact, err := h.inspect(ctx, id)
	if err != nil || v == nil || record.ReadRestored(v.Dataset).Backup == "" {
		return none, err
	}
	// A volume that is large enough takes this call too, because an interrupted one can have left it without its reservation.
	ctx = context.WithoutCancel(ctx)
	bytes, isDisk, err := h.Provisioner.Expand(ctx, provision.ExpandRequest{VolumeID: req.Volume, Size: volume.Range{RequiredBytes: req.SizeBytes}})
	if err != nil || bytes == v.SizeBytes {
		return none, err
	}
	if v, err = h.load(ctx, id); err != nil {
		return none, fault.IgnoreNotFound(err)
	}
	if isDisk && isIntact && v.Use(time.Now()).IsUnused {
		h.markUnwrittenAgain(ctx, v)
	}
	return Grown{SizeBytes: bytes, NeedsRestart: isDisk && len(v.Publications) > 0}, nil
}

// markUnwrittenAgain moves the bookmark past an expansion. A zvol stores its size in its own blocks, so its backups would
// otherwise present an unused copy as one with new data.
func (h *Host) markUnwrittenAgain(ctx context.Context, v *record.Volume) {
	err := h.Pools.ChangeHistory("restore", v.ID.Pool).Do(ctx, func(ctx context.Context) error {
		return h.ZFS.DestroyBookmark(ctx, v.Dataset.Name, record.RestoredBookmark)
	})
	if err != nil && !errors.Is(err, zfs.ErrNotExist) {
		h.Pools.Log(v.ID).WithError(err).Warn("cannot renew the bookmark of a restored volume")
		return
	}
	h.markUnwritten(ctx, h.Pools.Find(v.ID.Pool), v)
}

// isGrownAndUnused recognizes a disk whose bookmark Grow could not renew, after a crash or in a full pool.
func isGrownAndUnused(v *record.Volume) bool {
	return v.DatasetKind() == volume.Disk && v.SizeBytes > v.CreatedBytes && v.Use(time.Now()).IsUnused
}
