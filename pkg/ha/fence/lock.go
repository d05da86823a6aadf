package fence

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/lock"
)

// Exclusively calls fn while no other handler runs. dir is the directory of the lock file.
func Exclusively(ctx context.Context, dir string, fn func(context.Context) error) error {
	f, err := lock.Open(filepath.Join(dir, "ha-fence.lock"))
	if err != nil {
		return err
	}
	for range backoff.Attempts(ctx) {
		if err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err == nil {
			return errors.Join(fn(ctx), f.Close())
		}
	}
	return errors.Join(fmt.Errorf("cannot lock %s: %w", f.Name(), err), f.Close())
}
