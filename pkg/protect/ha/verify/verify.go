// Package verify scrubs the active copy of a pool, and then compares and repairs the standby's copy.
// It never moves the pool, and changes no setting of DRBD.
package verify

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

// LockFile is locked during a run.
const LockFile = lock.HostDir + "/ha-verify.lock"

const commandTimeout = 5 * time.Minute

// ErrRunning means that another run holds the lock.
var ErrRunning = errors.New("another `tarn ha verify` is running: wait until it ends")

// Runner runs child processes. *run.Runner implements it.
type Runner interface {
	Run(ctx context.Context, c run.Cmd) ([]byte, error)
}

// Verifier verifies one pool.
type Verifier struct {
	Pool, Self, Peer string
	// Volumes is the number of DRBD devices. It is zero with shared disks.
	Volumes int
	Runner  Runner
	// Root is the host's root directory.
	Root     fs.FS
	LockFile string
	// Progress is called with a sentence for each step.
	Progress func(text string)

	// open replaces openDisk in tests.
	open func(path string) (disk, error)
}

// Run verifies the pool and stores the record. The record has no Result if the run ended early
// and left no known damage. A record with a Result can come with an error.
func (v Verifier) Run(ctx context.Context) (r Record, err error) {
	held, err := lock.TryFile(v.LockFile)
	if errors.Is(err, lock.ErrHeld) {
		return r, ErrRunning
	} else if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, held.Close()) }()
	if err = v.verify(ctx, &r); r.Result == "" {
		return r, err
	}
	r.Time, r.Host = time.Now().UTC().Truncate(time.Second), v.Self
	return r, errors.Join(err, v.save(context.WithoutCancel(ctx), r))
}

func (v Verifier) verify(ctx context.Context, r *Record) error {
	if err := v.checkIdle(); err != nil {
		return err
	}
	devices, err := v.devices(ctx)
	if err != nil {
		return err
	}
	if err := v.scrub(ctx, r); err != nil || r.Result == ActiveDamaged {
		return err
	}
	if err := v.repairEarlierMarks(ctx, devices, r); err != nil {
		return err
	}
	for _, d := range devices {
		if err := v.compare(ctx, devices, d, r); err != nil {
			return err
		}
	}
	r.Result = Clean
	if r.ScrubRepaired || r.DamagedBytes+r.UnknownBytes > 0 {
		r.Result = Repaired
	}
	return nil
}

func (v Verifier) logf(format string, args ...any) { v.Progress(fmt.Sprintf(format, args...)) }

func (v Verifier) do(ctx context.Context, tool string, args ...string) error {
	_, err := output(ctx, v.Runner, tool, args...)
	return err
}

func output(ctx context.Context, runner Runner, tool string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	out, err := runner.Run(ctx, run.Cmd{Tool: tool, Args: args})
	return string(out), err
}

// wait describes how to poll for an event.
type wait struct {
	event             string
	interval, timeout time.Duration
}

// until polls until isDone returns true or an error.
func (w wait) until(ctx context.Context, isDone func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, w.timeout)
	defer cancel()
	for range (retry.Backoff{First: 50 * time.Millisecond, Max: w.interval}).Attempts(ctx) {
		if done, err := isDone(); done || err != nil {
			return err
		}
	}
	return fmt.Errorf("cannot wait for %s: %w", w.event, ctx.Err())
}
