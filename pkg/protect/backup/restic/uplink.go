package restic

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
)

const (
	// uplinkSlice keeps the pauses of three uploads below the 20 seconds after which S3 ends an idle request.
	uplinkSlice = 4 * time.Second
	// uplinkBurst is the time for which restic saves up its limit during a pause.
	uplinkBurst = time.Second
)

// uplink makes simultaneous uploads take turns, because the limit of a running restic cannot be changed.
type uplink struct {
	lock    chan struct{}
	uploads atomic.Int32
}

// share pauses a process while another one has the lock. It returns nil when ctx or the process ends.
func (u *uplink) share(ctx context.Context, pid int, w *watchdog) error {
	process, err := os.FindProcess(pid) // a pidfd, so no signal can reach a later process with this ID
	if err == nil {
		u.uploads.Add(1)
		err = errors.Join(u.alternate(ctx, func(isPaused bool) error {
			if w.isPaused.Store(isPaused); isPaused {
				return process.Signal(syscall.SIGSTOP)
			}
			return process.Signal(syscall.SIGCONT)
		}), process.Release())
		u.uploads.Add(-1)
	}
	if err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("cannot share the bandwidth with another upload: %w", err)
	}
	<-ctx.Done() // the output of an ended process may still be unread
	return nil
}

func (u *uplink) alternate(ctx context.Context, pause func(bool) error) error {
	err := pause(true)
	for err == nil && ctx.Err() == nil {
		select {
		case u.lock <- struct{}{}:
			err = u.runSlices(ctx, pause)
			<-u.lock
		case <-ctx.Done():
		}
	}
	return err
}

func (u *uplink) runSlices(ctx context.Context, pause func(bool) error) error {
	if err := pause(false); err != nil {
		return err
	}
	for retry.Sleep(ctx, uplinkSlice) {
		if u.uploads.Load() > 1 {
			defer retry.Sleep(ctx, uplinkBurst)
			return pause(true)
		}
	}
	return nil
}
