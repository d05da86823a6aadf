package keyring

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/lock"
)

// Lock waits for the lock of the key record with the given ID. The lock excludes other
// goroutines and other processes. While the lock is held, nobody else loads, unloads or changes
// the key, and no volume that shares the key is created or deleted.
func (kr *Keyring) Lock(ctx context.Context, id string) (release func(), err error) {
	release, err = kr.locks().Lock(ctx, id)
	return release, lockError(err)
}

// Share is like Lock, but takes the lock in shared mode. Several callers can then create
// clones at the same time.
func (kr *Keyring) Share(ctx context.Context, id string) (release func(), err error) {
	release, err = kr.locks().Share(ctx, id)
	return release, lockError(err)
}

func (kr *Keyring) locks() lock.Names { return lock.Names(filepath.Join(kr.cfg.LockDir, "keys.lock")) }

func lockError(err error) error {
	if errors.Is(err, lock.ErrHeld) {
		return fault.New(fault.Busy, "another operation or a `tarn keys` command is using the volume's encryption key: retry later")
	}
	return err
}
