package keyring

import (
	"context"
	"errors"
	"hash/fnv"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/base/retry"
)

var keyLockBackoff = retry.Backoff{First: 2 * time.Millisecond, Max: 100 * time.Millisecond}

// Lock waits for the lock of the key record with the given ID. The lock excludes other
// goroutines and other processes. While the lock is held, nobody else loads, unloads or changes
// the key, and no volume that shares the key is created or deleted.
//
// All keys share one lock file, so deleted volumes leave no lock files behind. Each key locks
// its own byte range in that file.
func (kr *Keyring) Lock(ctx context.Context, id string) (release func(), err error) {
	return kr.lockKeyAs(ctx, id, unix.F_WRLCK)
}

// Share is like Lock, but takes the lock in shared mode. Several callers can then create
// clones at the same time.
func (kr *Keyring) Share(ctx context.Context, id string) (release func(), err error) {
	return kr.lockKeyAs(ctx, id, unix.F_RDLCK)
}

func (kr *Keyring) lockKeyAs(ctx context.Context, id string, lockType int16) (release func(), err error) {
	f, err := lock.Open(filepath.Join(kr.cfg.LockDir, "keys.lock"))
	if err != nil {
		return nil, err
	}
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(id)) // never fails
	// Callers first lock a second byte, the gate, and hold it while they wait. Overlapping shared
	// holders could otherwise keep an exclusive caller waiting forever.
	key := int64(hash.Sum64()>>3) * 2
	gate := key + 1
	for _, step := range []unix.Flock_t{{Type: unix.F_WRLCK, Start: gate}, {Type: lockType, Start: key}, {Type: unix.F_UNLCK, Start: gate}} {
		if err := lockByte(ctx, f, step); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	return func() { _ = f.Close() }, nil // nothing was written
}

// lockByte locks or unlocks the byte at region.Start. It retries until ctx ends.
func lockByte(ctx context.Context, f *os.File, region unix.Flock_t) error {
	region.Len = 1
	for range keyLockBackoff.Attempts(ctx) {
		if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &region); !errors.Is(err, unix.EAGAIN) {
			return err
		}
	}
	return fault.New(fault.Busy, "another operation or a `tarn keys` command is using the volume's encryption key; retry later")
}
