package pool

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ErrNotReserved means that Regrow has restored the size, but the pool has no room for the
// reservation. The volume is usable, and keeps its mark for a later attempt.
var ErrNotReserved = errors.New("the pool has no room for the reservation")

// Regrow gives a zvol the size and reservation of its rollback mark, and removes the mark. It
// lowers neither value, and does nothing without a mark. The caller must have locked the volume and
// loaded its key.
func (s *Set) Regrow(ctx context.Context, r *record.Volume) error {
	if r.Rollback == nil {
		return nil
	}
	d, err := s.cfg.ZFS.Lookup(ctx, r.Dataset.Name)
	if err != nil {
		return WrapError(err, "read volume %s", r.ID)
	}
	if err := s.restoreSize(ctx, r, d); err != nil {
		return err
	}
	if d.Bytes("refreservation") < r.Rollback.ReservedBytes {
		err := s.Resize(ctx, r, []zfs.Setting{bytesSetting("refreservation", r.Rollback.ReservedBytes)})
		if errors.Is(err, zfs.ErrNoSpace) {
			return fmt.Errorf("volume %s: %w of %s: free up space, and the daemon restores it", r.ID, ErrNotReserved, volume.Size(r.Rollback.ReservedBytes))
		}
		if err != nil {
			return WrapError(err, "restore the reservation of volume %s after its rollback", r.ID)
		}
	}
	return WrapError(s.cfg.ZFS.Inherit(ctx, r.Dataset.Name, volume.PropRollback), "finish the rollback of volume %s", r.ID)
}

// restoreSize gives the zvol d the size of its rollback mark, unless it is larger.
func (s *Set) restoreSize(ctx context.Context, r *record.Volume, d zfs.Dataset) error {
	size, reserved := max(d.Bytes("volsize"), r.Rollback.SizeBytes), d.Bytes("refreservation")
	// Resize accepts a local raw block volume, but its pod can have mounted a filesystem from it. That pod must not
	// lose writes to a command that changes nothing.
	if size == d.Bytes("volsize") && r.LocalNode() != "" {
		return nil
	}
	// Otherwise the size is set even if it looks right, because the `zfs rollback` of a killed daemon can still
	// be in the kernel.
	list := []zfs.Setting{bytesSetting("volsize", size)}
	if reserved > 0 {
		list = append(list, bytesSetting("refreservation", reserved)) // zfs(8) might otherwise raise it, and fail in a full pool
	}
	err := s.Resize(ctx, r, list)
	if size == d.Bytes("volsize") && (errors.Is(err, zfs.ErrNoSpace) || errors.Is(err, fault.Precondition)) {
		return nil // the size is right, so neither a full pool nor a local pod is a reason to fail
	}
	return WrapError(err, "restore the size of volume %s after its rollback", r.ID)
}

func bytesSetting(name string, bytes int64) zfs.Setting {
	return zfs.Setting{Name: name, Value: strconv.FormatInt(bytes, 10)}
}
