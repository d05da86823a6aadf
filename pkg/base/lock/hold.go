package lock

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/retry"
)

// Hold calls fn while it holds a lock file. It waits for another owner until ctx ends.
func Hold(ctx context.Context, path string, fn func(context.Context) error) error {
	f, err := Open(path)
	if err != nil {
		return err
	}
	for range (retry.Backoff{First: 10 * time.Millisecond, Max: time.Second}).Attempts(ctx) {
		if err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err == nil {
			return errors.Join(fn(ctx), f.Close())
		}
	}
	return errors.Join(fmt.Errorf("cannot lock %s: %w", path, err), f.Close())
}

// IsHeld reports whether any process is within Hold for a lock file. It creates no file.
func IsHeld(path string) (bool, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if err = unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
		return true, f.Close()
	}
	return false, errors.Join(err, f.Close())
}
