package blockdev

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
)

// Zvols has the methods of Host for zvols, which it takes by their datasets.
type Zvols struct{ host Host }

// NewZvols returns the Zvols of this machine.
func NewZvols(r Runner) Zvols { return Zvols{New(r)} }

// Users describes the kernel targets, stacked devices, mounts or processes that use a zvol. The error
// matches fs.ErrNotExist if the zvol has no device.
func (z Zvols) Users(ctx context.Context, dataset string) ([]string, error) {
	d, err := zvoldev.Open(ctx, dataset)
	if err != nil {
		return nil, err
	}
	if err := d.Close(); err != nil { // this process would count as a user
		return nil, err
	}
	return z.host.users(ctx, d.Path, dataset)
}

// ReleaseDevice is like that of Host. It does nothing for a dataset without a device.
func (z Zvols) ReleaseDevice(ctx context.Context, dataset string) error {
	// A drain releases every disk, and opening an unused zvol is slow. The pattern skips the zvols, which can be many.
	if stacked, err := filepath.Glob(filepath.Join(z.host.Sys, "block/[^z]*/slaves/zd*")); len(stacked) == 0 {
		return err
	}
	d, err := zvoldev.OpenAmong(ctx, dataset, func(device string) (bool, error) {
		holders, err := z.host.holders(filepath.Base(device))
		return len(holders) > 0, err
	})
	if errors.Is(err, zvoldev.ErrNoDevice) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(z.host.ReleaseDevice(ctx, d.Path), d.Close())
}

// HasFilesystem reports whether a filesystem is mounted directly from a zvol, in any namespace.
func (z Zvols) HasFilesystem(dataset string) (bool, error) {
	d, err := zvoldev.OpenAmong(context.Background(), dataset, z.host.hasFilesystem)
	if errors.Is(err, zvoldev.ErrNoDevice) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	isMounted, err := z.host.hasFilesystem(d.Path)
	return isMounted, errors.Join(err, d.Close())
}
