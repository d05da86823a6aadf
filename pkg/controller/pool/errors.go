package pool

import (
	"errors"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// WrapError adds a fault kind and the attempted action to an error from pkg/linux/zfs.
func WrapError(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	tried := "cannot " + fmt.Sprintf(format, args...)
	switch {
	case fault.Kind(err) != nil:
		return err
	case errors.Is(err, zfs.ErrNotExist):
		return fault.New(fault.NotFound, "%s: %w", tried, err)
	case errors.Is(err, zfs.ErrNoKey):
		return fault.New(fault.Precondition, "%s: %w: load the key with `zfs load-key`", tried, err)
	case errors.Is(err, zfs.ErrNoSpace):
		return fault.New(fault.Exhausted, "%s: %w", tried, err)
	case errors.Is(err, zfs.ErrNoParent), errors.Is(err, zfs.ErrSuspended):
		return fault.New(fault.Unavailable, "%s: %w", tried, err)
	case errors.Is(err, zfs.ErrBadValue):
		return fault.New(fault.Invalid, "%s: %w", tried, err)
	}
	return fmt.Errorf("%s: %w", tried, err)
}

// WrapParentError is like WrapError, but for errors that concern a pool's parent dataset.
// It reports a missing dataset as fault.Unavailable instead of fault.NotFound, because the
// likely cause is a zpool that is not imported yet.
func WrapParentError(p *Pool, err error, format string, args ...any) error {
	if errors.Is(err, zfs.ErrNotExist) || errors.Is(err, zfs.ErrNoParent) {
		return fault.New(fault.Unavailable, "cannot %s: %w: %s", fmt.Sprintf(format, args...), err, p.Failover.ImportAdvice("import the pool"))
	}
	return WrapError(err, format, args...)
}
