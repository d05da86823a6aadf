package configfs

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/base/retry"
)

// LockName is the name of the lock file in lock.Dir. Every Tarn process locks this file
// before it writes to configfs.
const LockName = "configfs.lock"

// The lock file is polled at these intervals, because flock(2) has no timeout.
const (
	firstPoll = time.Millisecond
	maxPoll   = 50 * time.Millisecond
)

// exclusive is the semaphore weight that Acquire takes. AcquireShared takes a weight of 1.
const exclusive = math.MaxInt32

// Lock coordinates configfs writers, within this process and across all processes that use
// the same lock file. The kernel only protects single operations. Without the lock, one
// writer could remove an empty shared directory that another is about to fill.
//
// Readers need no lock. Deleting the file while it is locked breaks the mutual exclusion.
type Lock struct {
	path      string
	semaphore *semaphore.Weighted
}

var (
	semaphoresMu sync.Mutex
	semaphores   = map[string]*semaphore.Weighted{}
)

// NewLock returns a lock backed by the file at path. Acquire creates the file and its
// directory if necessary. Locks with the same path exclude each other.
func NewLock(path string) *Lock {
	path = filepath.Clean(path)
	semaphoresMu.Lock()
	defer semaphoresMu.Unlock()
	sem := semaphores[path]
	if sem == nil {
		sem = semaphore.NewWeighted(exclusive)
		semaphores[path] = sem
	}
	return &Lock{path: path, semaphore: sem}
}

// Acquire waits for the exclusive lock and returns a function that releases it. It returns
// fault.Unavailable if the deadline of ctx expires. The kernel releases the lock if the
// process dies.
func (l *Lock) Acquire(ctx context.Context) (release func(), err error) {
	return l.acquire(ctx, exclusive, unix.LOCK_EX)
}

// AcquireShared is like Acquire, but several callers can hold the lock at once. These callers
// may only add configfs items. Within one process, callers get the lock in the order of their
// arrival, so shared locks cannot starve Acquire.
func (l *Lock) AcquireShared(ctx context.Context) (release func(), err error) {
	return l.acquire(ctx, 1, unix.LOCK_SH)
}

func (l *Lock) acquire(ctx context.Context, weight int64, how int) (release func(), err error) {
	if l.semaphore.Acquire(ctx, weight) != nil {
		return nil, l.waitError(ctx, "this process")
	}
	file, err := l.lockFile(ctx, how)
	if err != nil {
		l.semaphore.Release(weight)
		return nil, err
	}
	return func() {
		_ = file.Close() // releases the flock
		l.semaphore.Release(weight)
	}, nil
}

func (l *Lock) waitError(ctx context.Context, owner string) error {
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("lock %s: %w", l.path, ctx.Err())
	}
	return fault.New(fault.Unavailable, "timed out because %s has locked the target configuration (lock file %s): retry later", owner, l.path)
}

func (l *Lock) lockFile(ctx context.Context, how int) (*os.File, error) {
	backoff := retry.Backoff{First: firstPoll, Max: maxPoll}
	for range backoff.Attempts(ctx) {
		file, err := l.tryLockFile(how)
		if err != nil || file != nil {
			return file, err
		}
	}
	return nil, l.waitError(ctx, "another process")
}

// tryLockFile returns the locked file, or nil when another process holds it.
func (l *Lock) tryLockFile(how int) (*os.File, error) {
	file, err := lock.Open(l.path)
	if err != nil {
		return nil, fault.New(fault.Unavailable, "cannot open the lock file for the target configuration: %w", err)
	}
	err = unix.Flock(int(file.Fd()), how|unix.LOCK_NB)
	if err == nil {
		return file, nil
	}
	_ = file.Close()
	if errors.Is(err, unix.EWOULDBLOCK) || errors.Is(err, unix.EINTR) {
		return nil, nil
	}
	return nil, fmt.Errorf("lock %s: %w", l.path, err)
}
