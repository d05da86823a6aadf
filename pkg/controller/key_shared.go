package controller

import (
	"context"
	"errors"
	"hash/fnv"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

var keyLockBackoff = retry.Backoff{First: 2 * time.Millisecond, Max: 100 * time.Millisecond}

// lockKey waits for the lock of the key record with the given ID. The lock excludes other
// goroutines and other processes. While the lock is held, nobody else loads, unloads or changes
// the key, and no volume that shares the key is created or deleted.
//
// All keys share one lock file, so deleted volumes leave no lock files behind. Each key locks
// its own byte range in that file.
func (s *Service) lockKey(ctx context.Context, id string) (release func(), err error) {
	return s.lockKeyAs(ctx, id, unix.F_WRLCK)
}

// shareKey is like lockKey, but takes the lock in shared mode. Several callers can then create
// clones at the same time.
func (s *Service) shareKey(ctx context.Context, id string) (release func(), err error) {
	return s.lockKeyAs(ctx, id, unix.F_RDLCK)
}

func (s *Service) lockKeyAs(ctx context.Context, id string, lockType int16) (release func(), err error) {
	f, err := lock.Open(filepath.Join(s.cfg.LockDir, "keys.lock"))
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

// keyStates returns the state of each encrypted dataset in a pool, by dataset name.
func (s *Service) keyStates(ctx context.Context, p *pool.Pool) (map[string]zfs.KeyState, error) {
	states, err := s.cfg.ZFS.KeyStates(ctx, p.Parent)
	return states, pool.WrapParentError(err, "read the key states of pool %q", p.Name)
}

// keySharers returns the volumes and tombstones that have the same encryption root as the
// given dataset. The root comes first. The caller must hold the key's lock.
func (s *Service) keySharers(ctx context.Context, p *pool.Pool, dataset string) ([]zfs.Dataset, error) {
	states, err := s.keyStates(ctx, p)
	if err != nil {
		return nil, err
	}
	root := states[dataset].Root
	if root == "" {
		return nil, fault.New(fault.NotFound, "dataset %s does not exist or is not encrypted", dataset)
	}
	first, err := s.cfg.ZFS.Get(ctx, root)
	if err != nil {
		return nil, pool.WrapError(err, "read the encryption root of %s", dataset)
	}
	var others []string
	for name, state := range states {
		if _, ok := p.VolumeOf(name); ok && state.Root == root && name != root {
			others = append(others, name)
		}
	}
	slices.Sort(others)
	list := []zfs.Dataset{first}
	for _, name := range others {
		d, err := s.cfg.ZFS.Get(ctx, name)
		if errors.Is(err, zfs.ErrNotExist) {
			// A tombstone can vanish here, because destroying it does not take the key's lock.
			continue
		}
		if err != nil {
			return nil, pool.WrapError(err, "read %s", name)
		}
		// Skip an unfinished clone. CreateVolume recognizes such a clone by its lack of user
		// properties, so the clone must not get a key record.
		if !d.HasNoUserProperties() {
			list = append(list, d)
		}
	}
	return list, nil
}
