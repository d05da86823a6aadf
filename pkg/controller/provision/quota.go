package provision

import (
	"context"
	"path"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// checkQuotas returns fault.Range if a quota would keep a volume from reaching the size of an expansion. ZFS accepts
// any refquota or thin volsize. Tarn sets no quota on a volume or above it, so it changes none either.
func (pr *Provisioner) checkQuotas(ctx context.Context, r *record.Volume, parent zfs.Dataset, size volume.Range) error {
	bytes, err := r.ExpandedSize(size)
	if err == nil && r.Dataset.Bytes("quota") > 0 {
		err = pr.checkOwnQuota(ctx, r, bytes)
	}
	fitsEveryQuota := bytes <= parent.Bytes("available")
	if err != nil || bytes == r.SizeBytes || fitsEveryQuota {
		return err
	}
	// Thin volumes may together exceed a quota above them, as they may exceed their pool.
	for above := parent.Name; above != "."; above = path.Dir(above) {
		space, err := pr.cfg.ZFS.Space(ctx, above)
		if err != nil {
			return pool.WrapError(err, "read the quota of %s", above)
		}
		if space.QuotaBytes > 0 && space.QuotaBytes < bytes {
			return fault.New(fault.Range, "cannot expand volume %s to %s: dataset %s has a quota of %s: raise it, or request a smaller size",
				r.ID, volume.Size(bytes), above, volume.Size(space.QuotaBytes))
		}
	}
	return nil
}

// checkOwnQuota checks the quota that an administrator has set, or that an adoption by version 0.5.0 has kept.
func (pr *Provisioner) checkOwnQuota(ctx context.Context, r *record.Volume, bytes int64) error {
	space, err := pr.cfg.ZFS.Space(ctx, r.Dataset.Name)
	if err != nil {
		return pool.WrapError(err, "read the quota of volume %s", r.ID)
	}
	needed := bytes
	if bytes > r.SizeBytes { // snapshots count too, but must not fail the retry of a finished expansion
		needed += space.UsedBytes - space.UsedByDatasetBytes - space.UsedByRefreservationBytes
	}
	if space.QuotaBytes >= needed {
		return nil
	}
	return fault.New(fault.Range, "cannot expand volume %s to %s: its dataset has a quota of %s, which also counts snapshots: raise it, or run `zfs set quota=none %s`",
		r.ID, volume.Size(bytes), volume.Size(space.QuotaBytes), r.Dataset.Name)
}
