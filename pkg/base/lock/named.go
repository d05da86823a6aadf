package lock

import (
	"context"
	"errors"
	"hash/fnv"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/retry"
)

// ErrHeld means that another goroutine or process holds a lock.
var ErrHeld = errors.New("the lock is held")

var backoff = retry.Backoff{First: 2 * time.Millisecond, Max: 100 * time.Millisecond}

// TryFile locks a whole file without waiting, or returns ErrHeld. Closing the file releases the lock.
func TryFile(path string) (*os.File, error) {
	f, err := Open(path)
	if err != nil {
		return nil, err
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if err == nil {
		return f, nil
	}
	_ = f.Close() // nothing was written
	if errors.Is(err, unix.EWOULDBLOCK) {
		return nil, ErrHeld
	}
	return nil, fault.New(fault.Unavailable, "cannot lock %s: %w", path, err)
}

// Names is the path of a file that holds a readers-writer lock for every possible name. Each name
// locks its own byte of the file, so a name that is no longer used leaves nothing behind. The locks
// exclude other goroutines as well as other processes.
type Names string

// Lock waits for the exclusive lock of a name. It returns ErrHeld if ctx ends first.
func (n Names) Lock(ctx context.Context, name string) (release func(), err error) {
	return n.lockAs(ctx, name, unix.F_WRLCK)
}

// Share is like Lock, but takes the lock in shared mode.
func (n Names) Share(ctx context.Context, name string) (release func(), err error) {
	return n.lockAs(ctx, name, unix.F_RDLCK)
}

func (n Names) lockAs(ctx context.Context, name string, lockType int16) (release func(), err error) {
	f, err := Open(string(n))
	if err != nil {
		return nil, err
	}
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(name)) // never fails
	// Callers first lock a second byte, the turnstile, and hold it while they wait. Overlapping shared
	// locks could otherwise keep an exclusive caller waiting forever.
	own := int64(hash.Sum64()>>3) * 2
	turnstile := own + 1
	for _, step := range []unix.Flock_t{{Type: unix.F_WRLCK, Start: turnstile}, {Type: lockType, Start: own}, {Type: unix.F_UNLCK, Start: turnstile}} {
		if err := lockByte(ctx, f, step); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	return func() { _ = f.Close() }, nil // nothing was written
}

// lockByte locks or unlocks the byte at region.Start. It retries until ctx ends.
func lockByte(ctx context.Context, f *os.File, region unix.Flock_t) error {
	region.Len = 1
	for range backoff.Attempts(ctx) {
		if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &region); !errors.Is(err, unix.EAGAIN) {
			return err
		}
	}
	return ErrHeld
}
