package record

import (
	"strconv"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ExpandedSize returns the size of the volume after an expansion to the given range.
func (r *Volume) ExpandedSize(size volume.Range) (int64, error) {
	if size.RequiredBytes <= r.SizeBytes {
		if size.Contains(r.SizeBytes) {
			return r.SizeBytes, nil
		}
		return 0, fault.New(fault.Range, "volume %s has %s, more than the limit of %s: a volume cannot shrink", r.ID, volume.Size(r.SizeBytes), volume.Size(size.LimitBytes))
	}
	if size.RequiredBytes > volume.MaxBytes {
		return 0, fault.New(fault.Range, "%s exceeds the maximum volume size of %s", volume.Size(size.RequiredBytes), volume.Size(volume.MaxBytes))
	}
	block := max(r.Dataset.Bytes("volblocksize"), 1)
	bytes := class.RoundUp(size.RequiredBytes, block)
	if !size.Contains(bytes) {
		return 0, fault.New(fault.Range, "the smallest possible size is %s (a multiple of the block size of %s), which is above the limit of %s", volume.Size(bytes), volume.Size(block), volume.Size(size.LimitBytes))
	}
	return bytes, nil
}

// MissingReservation filters the list down to the refreservation setting. It returns nil if
// the dataset already has that reservation. The value "auto" for a zvol is always returned,
// because only ZFS can compute the number of bytes that "auto" stands for.
func (r *Volume) MissingReservation(list []zfs.Setting) []zfs.Setting {
	var rest []zfs.Setting
	for _, s := range list {
		if s.Name == "refreservation" && r.Dataset.Bytes(s.Name) != class.ParseBytes(s.Value) {
			rest = append(rest, s)
		}
	}
	return rest
}

// SizeBefore returns the settings that restore the previous size. They lower the reservation
// before the quota, because the reservation must never exceed the quota.
//
// An interrupted call may have raised the quota of a thick filesystem but not its
// reservation. In that case, the quota is reset to the size of the reservation. The quota
// of a [QuotaRaise] stays, because the data needs it.
func (r *Volume) SizeBefore() []zfs.Setting {
	reserved, size := r.Dataset.Bytes("refreservation"), r.SizeBytes
	before := []zfs.Setting{}
	if !r.Params.Thin {
		before = append(before, zfs.Setting{Name: "refreservation", Value: strconv.FormatInt(reserved, 10)})
	}
	if r.Dataset.Type() == zfs.Volume {
		return append(before, zfs.Setting{Name: "volsize", Value: strconv.FormatInt(size, 10)})
	}
	if !r.Params.Thin && reserved > 0 && !r.HasRaisedQuota(size) {
		size = min(size, reserved)
	}
	return append(before, zfs.Setting{Name: "refquota", Value: strconv.FormatInt(size, 10)})
}
