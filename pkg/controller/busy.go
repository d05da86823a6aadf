package controller

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// retryBusy calls the given function repeatedly until ZFS no longer reports that the dataset
// is busy. It gives up with fault.Busy after busyTimeout.
//
// Retries are needed because the kernel refuses to resize a new zvol while it is still
// creating the zvol's device (zvol_set_volsize in zvol.c).
func retryBusy(ctx context.Context, id volume.ID, change func() error) error {
	err := change()
	retryCtx, cancel := context.WithTimeout(ctx, busyTimeout) // the timeout starts after the first attempt, which can be slow
	defer cancel()
	first := true
	for range zfs.BusyBackoff.Attempts(retryCtx) {
		if !first {
			err = change()
		}
		if !errors.Is(err, zfs.ErrBusy) {
			return err
		}
		first = false
	}
	return fault.New(fault.Busy, "volume %s is busy on the storage host: %w: retry later", id, err)
}

// resize sets the size properties of a volume. It retries while the dataset is busy.
func (s *Service) resize(ctx context.Context, r *record.Volume, list []zfs.Setting) error {
	return retryBusy(ctx, r.ID, func() error { return s.cfg.ZFS.SetAll(ctx, r.Dataset.Name, list) })
}
