package restic

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// lockLife is the age from which restic treats every lock as stale.
	lockLife   = 30 * time.Minute
	allLockers = math.MaxInt32
)

// Uptime returns the time since this host's boot.
func Uptime() (time.Duration, error) {
	var now unix.Timespec
	err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &now)
	return time.Duration(now.Nano()), err
}

// Unlock removes only stale locks.
//
// restic tests a lock of its own host by sending SIGHUP to the lock's process ID. After a power cut, another
// program can have that ID. The signal could end that program, and otherwise the lock would look alive. In
// this case, restic runs where it finds no process. If a lock of this host is in use, the stale one must expire.
func (r *Repository) Unlock(ctx context.Context) error {
	found, err := r.ownLocks(ctx)
	if err != nil {
		return err
	}
	if found.hasReusedPID {
		if found.mayBeInUse || !r.lockers.TryAcquire(allLockers) {
			return nil
		}
		defer r.lockers.Release(allLockers)
	}
	_, err = r.attempt(ctx, command{args: []string{"unlock"}, isAlone: found.hasReusedPID})
	return err
}

// lockSummary describes the locks of this host. Each field is true if it applies to any of them.
type lockSummary struct{ hasReusedPID, mayBeInUse bool }

// ownLocks reads the locks only while one from an earlier boot can be unexpired.
func (r *Repository) ownLocks(ctx context.Context) (found lockSummary, err error) {
	if r.config.Uptime == nil {
		return found, nil
	}
	uptime, uptimeErr := r.config.Uptime()
	host, hostErr := os.Hostname()
	if err := errors.Join(uptimeErr, hostErr); err != nil || uptime > lockLife {
		return found, err
	}
	boot := time.Now().Add(-uptime)
	ids, err := r.printed(ctx, "list", "locks")
	if err != nil {
		return found, err
	}
	for id := range strings.FieldsSeq(string(ids)) {
		var lock struct {
			Time     time.Time
			Hostname string
			PID      int
		}
		text, err := r.printed(ctx, "cat", "lock", id)
		if errors.Is(err, ErrStalled) || ctx.Err() != nil {
			return found, err
		}
		if err != nil || json.Unmarshal(text, &lock) != nil {
			found.mayBeInUse = true // its process may have just replaced it
			continue
		}
		program, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", lock.PID))
		switch {
		case lock.Hostname != host || err != nil || time.Since(lock.Time) > lockLife:
		case lock.Time.Before(boot) && !bytes.Contains(program, []byte("restic")): // the name guards against a step of the clock
			found.hasReusedPID = true
		default:
			found.mayBeInUse = true
		}
	}
	return found, nil
}

// printed returns the output of a command that only reads.
func (r *Repository) printed(ctx context.Context, args ...string) ([]byte, error) {
	var text bytes.Buffer
	_, err := r.attempt(ctx, command{args: args, isRead: true, data: &text})
	return text.Bytes(), err
}
