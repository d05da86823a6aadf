package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/poll"
)

// cpuTimer runs one turn and returns its CPU time.
type cpuTimer func(context.Context) (time.Duration, error)

// compareCPU lets two sides take turns. The row holds their means, because a median would hide the
// garbage collections.
func compareCPU(ctx context.Context, op string, volumes, turns int, ours, theirs cpuTimer) (row, error) {
	timers, total := []cpuTimer{ours, theirs}, make([]time.Duration, 2)
	for turn := range turns {
		for _, i := range inTurn(turn, 0, 1) {
			took, err := timers[i](ctx)
			if err != nil {
				return row{}, fmt.Errorf("%s: %w", op, err)
			}
			total[i] += took
		}
	}
	n := time.Duration(turns)
	r := startupRow(op, "both", 1, volumes, []time.Duration{total[0] / n}, []time.Duration{total[1] / n})
	r.Calls = turns
	return r, nil
}

// clockTick is the unit of the times in /proc/PID/stat: USER_HZ is 100 (proc(5)).
const clockTick = 10 * time.Millisecond

func cpuTime(pid int) (time.Duration, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	return parseCPUTime(string(stat))
}

// parseCPUTime returns the user and system time of a process and of its finished children.
func parseCPUTime(stat string) (total time.Duration, err error) {
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:]) // the name can contain spaces
	if len(fields) < 15 {
		return 0, fmt.Errorf("cannot find the CPU time in %q", stat)
	}
	for _, field := range fields[11:15] { // utime, stime, cutime and cstime
		ticks, err := strconv.Atoi(field)
		if err != nil {
			return 0, err
		}
		total += time.Duration(ticks) * clockTick
	}
	return total, nil
}

// controller is a daemon without the node service, whose reconciles are timed.
type controller struct {
	*realdaemon.Daemon
	parent string
	// timedPasses and timedCPU are the daemon's totals when awaitPass last returned.
	timedPasses int
	timedCPU    time.Duration
}

// newController returns a controller whose instance is also the last component of its parent.
func (b *bench) newController(instance string, interval time.Duration) *controller {
	parent := cmp.Or(b.idle.parent, path.Dir(b.parent)) + "/" + instance
	return &controller{parent: parent, Daemon: &realdaemon.Daemon{
		Dir: filepath.Join(b.dir, instance), Pool: "p=" + parent, ReadyTimeout: restoreTimeout,
		Args: []string{"--mode", "controller", "--instance", instance, "--reconcile-interval", interval.String(),
			"--state-dir", filepath.Join(b.dir, "state")}, // has the master key
	}}
}

// startSide times the start of a daemon, until it is ready.
func startSide(d *realdaemon.Daemon) *side {
	return &side{
		name: d.Pool,
		do:   func(ctx context.Context, _ int) error { return d.Start(ctx) },
		undo: func(ctx context.Context, _ int) error { return d.Stop(ctx) },
	}
}

// quiet returns a daemon with the same pool that reconciles only once and logs only warnings. Its
// Start returns as soon as it is ready.
func (c *controller) quiet() *realdaemon.Daemon {
	return &realdaemon.Daemon{Dir: c.Dir, Pool: c.Pool, ReadyTimeout: c.ReadyTimeout,
		Args: slices.Concat(c.Args, []string{"--log-level", "warn", "--reconcile-interval", "12h"})}
}

// warmUp starts the daemon, and waits for the reconciles that list the pool.
func (c *controller) warmUp(ctx context.Context) error {
	before, failed := c.passes(), c.failures()
	if err := c.Start(ctx); err != nil {
		return err
	}
	// A reconcile whose listing has timed out fills no cache, so it does not count.
	for n := before + 1; n <= before+2+c.failures()-failed; n++ {
		if err := c.awaitPass(ctx, n); err != nil {
			return err
		}
	}
	return nil
}

// failures counts the failed reconciles in the log, which omits an error that repeats.
func (c *controller) failures() int { return strings.Count(c.Log(), "reconcile failed") }

// passes counts the finished reconciles in the log. Reading the metrics would cost the daemon CPU time.
func (c *controller) passes() int { return strings.Count(c.Log(), "reconcile ended") }

// awaitPass waits until n reconciles have ended, and then records the daemon's CPU time.
func (c *controller) awaitPass(ctx context.Context, n int) error {
	err := poller.Wait(ctx, "a reconcile", poll.Done(func() (bool, error) {
		c.timedPasses = c.passes()
		return c.timedPasses >= n, nil
	}))
	if err != nil {
		return err
	}
	c.timedCPU, err = cpuTime(c.PID())
	return err
}

// timeInterval returns the CPU time since the previous call or warmUp, until the next reconcile has
// ended. That covers one pause and one reconcile.
func (c *controller) timeInterval(ctx context.Context) (time.Duration, error) {
	before, passes := c.timedCPU, c.timedPasses
	if err := c.awaitPass(ctx, passes+1); err != nil {
		return 0, err
	}
	return (c.timedCPU - before) / time.Duration(c.timedPasses-passes), nil
}

func (c *controller) freeze(context.Context) error { return syscall.Kill(c.PID(), syscall.SIGSTOP) }

// timePass lets a frozen daemon run for one reconcile.
func (c *controller) timePass(ctx context.Context) (time.Duration, error) {
	if err := syscall.Kill(c.PID(), syscall.SIGCONT); err != nil {
		return 0, err
	}
	took, err := c.timeInterval(ctx)
	return took, errors.Join(err, c.freeze(ctx))
}
