package iscsi

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

// databaseLock detects and removes a stale lock on open-iscsi's database (usr/idbm.c,
// idbm_lock).
//
// The lock is a hard link. The link does not identify its owner, and it remains if the owner
// is killed. Versions up to 2.1.9 of open-iscsi take over such a lock after 30 s. In newer
// versions, every command fails until the link is removed.
type databaseLock struct {
	path string
	// orphanAge is the age at which the lock is considered stale if no iscsiadm process is
	// running. A younger lock could belong to iscsid, which locks the database briefly for each
	// record.
	orphanAge time.Duration
	// maxAge is the age at which the lock is considered stale even if an iscsiadm process is
	// running. This limit is needed because that process might only be waiting for the lock.
	maxAge time.Duration

	mu sync.Mutex
	// seen identifies the most recently observed lock. since is the time of its first observation.
	// They are stored between calls, so that a series of short calls can still detect a stale lock.
	seen  acquisition
	since time.Time
}

// acquisition distinguishes one acquisition of the lock from the next. This works because
// locking and unlocking change the ctime of the lock file. The zero value means that the
// lock is free.
type acquisition struct {
	inode uint64
	ctime unix.Timespec
}

func (l *databaseLock) current() (acquisition, error) {
	var st unix.Stat_t
	if err := unix.Lstat(l.path, &st); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return acquisition{}, fault.New(fault.Unavailable, "cannot read open-iscsi's lock %s: %w", l.path, err)
	}
	return acquisition{st.Ino, st.Ctim}, nil
}

// await waits until the current owner releases the lock, and removes the lock
// if it is stale. proc is the mount point of procfs.
func (l *databaseLock) await(ctx context.Context, proc string) error {
	held, err := l.current()
	if err != nil || held == (acquisition{}) {
		return err
	}
	return poll(ctx, l.maxAge+2*lastInterval, func() (bool, error) { return l.pollRelease(held, proc) })
}

// pollRelease reports whether the owner has released the lock. It removes a stale lock.
func (l *databaseLock) pollRelease(held acquisition, proc string) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	age := time.Since(l.since)
	stale := l.seen == held && (age >= l.maxAge || age >= l.orphanAge && !iscsiadmMayRun(proc))
	// Check that the lock has not changed owner. This check must follow the slow process scan
	// above, so that the result is still current when the lock is removed.
	if now, err := l.current(); err != nil || now != held {
		return true, err
	}
	if l.seen != held {
		l.seen, l.since = held, time.Now()
	}
	if !stale {
		return false, nil
	}
	if err := os.Remove(l.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fault.New(fault.Unavailable, "cannot remove the stale lock on open-iscsi's database: %w", err)
	}
	return true, nil
}

// iscsiadmMayRun reports whether an iscsiadm process is running. To be safe, it returns true
// if it cannot list the processes.
func iscsiadmMayRun(proc string) bool {
	pids, err := procs.List(os.DirFS(proc))
	return err != nil || slices.ContainsFunc(pids, func(pid int) bool { return procs.Reader{Dir: proc}.Command(pid) == "iscsiadm" })
}
