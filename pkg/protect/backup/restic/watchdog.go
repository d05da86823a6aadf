package restic

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// watchdog measures how long a process has made no progress.
//
// Only restic's counters prove progress, but they stand still during a slow upload or while an index
// loads. Time in which restic reads or computes is therefore subtracted from the idle time. Short
// bursts, such as the refresh of a lock, cannot outweigh the pauses between them. Time between two
// failed requests always counts as idle.
type watchdog struct {
	mu           sync.Mutex
	advanced     bool
	idle         time.Duration
	failingSince time.Time
	// isPaused stops the measurement.
	isPaused atomic.Bool
}

// advance records proven progress.
func (w *watchdog) advance() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.advanced, w.idle, w.failingSince = true, 0, time.Time{}
}

// fail records a failed request.
func (w *watchdog) fail(now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failingSince.IsZero() {
		w.failingSince = now
	}
	w.idle = max(w.idle, now.Sub(w.failingSince))
}

// tick accounts for an interval, and returns the idle time.
func (w *watchdog) tick(interval time.Duration, busy bool) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if busy || w.advanced {
		interval = -interval
	}
	w.advanced, w.idle = false, max(w.idle+interval, 0)
	return w.idle
}

// watch returns ErrStalled when the idle time reaches the timeout, or nil when ctx ends.
func (w *watchdog) watch(ctx context.Context, pid int, timeout time.Duration) error {
	period := min(max(timeout/20, time.Second/2), 15*time.Second)
	var last usage
	for {
		interval := period + rand.N(period/4) // out of step with restic's own timers
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(interval):
		}
		now := usageOf(pid)
		if !w.isPaused.Load() && w.tick(interval, now.isBusySince(last, interval) || isRunnable(pid)) >= timeout {
			return ErrStalled
		}
		last = now
	}
}

// usage holds the totals of a process. An upload counts as reading, because its source is a file.
type usage struct {
	readBytes int64
	cpu       time.Duration
}

const (
	clockTick = 10 * time.Millisecond // USER_HZ
	// busyBytesPerSecond is half of restic's lowest bandwidth limit.
	busyBytesPerSecond = 512
)

func (u usage) isBusySince(last usage, interval time.Duration) bool {
	return float64(u.readBytes-last.readBytes) > busyBytesPerSecond*interval.Seconds() || u.cpu-last.cpu > max(interval/50, 2*clockTick)
}

// usageOf reads rchar of proc_pid_io(5), and utime and stime of proc_pid_stat(5).
func usageOf(pid int) usage {
	number := func(file string, index int) int64 {
		n, _ := strconv.ParseInt(procField(pid, file, index), 10, 64) // 0 if the process has ended
		return n
	}
	return usage{number("io", 1), time.Duration(number("stat", 11)+number("stat", 12)) * clockTick}
}

// isRunnable detects a process that has work, but gets little CPU time on an overloaded host.
func isRunnable(pid int) bool {
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	return err == nil && slices.ContainsFunc(threads, func(thread os.DirEntry) bool {
		return procField(pid, "task/"+thread.Name()+"/stat", 0) == "R"
	})
}

// procField returns the field with an index in /proc/PID/FILE, or "" if it cannot be read. The process's name in the
// file stat can contain spaces, so counting starts after it: in "812 (restic) R 1", field 0 is "R".
func procField(pid int, file string, index int) string {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	if fields := bytes.Fields(text[bytes.LastIndexByte(text, ')')+1:]); err == nil && index < len(fields) {
		return string(fields[index])
	}
	return ""
}
