package main

import (
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// nanosecondsPerInstruction is the speed of the clock with `hack/vm/run --slow-time`.
const nanosecondsPerInstruction = 4

func checkClock() error {
	arguments, err := os.ReadFile("/proc/cmdline")
	if err == nil && !strings.Contains(string(arguments), "tsc_early_khz=1000000 ") {
		return errors.New("this machine's clock does not count instructions: use `make bench-io`")
	}
	return err
}

// countInstructions returns the instructions of all processes and kernel threads for work,
// including the readahead that is still running when it returns.
func countInstructions(work func() error) (int64, error) {
	if err := checkClock(); err != nil {
		return 0, err
	}
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	before, err := busyNanoseconds()
	if err != nil {
		return 0, err
	}
	if err := work(); err != nil {
		return 0, err
	}
	after, err := busyNanoseconds()
	return (after - before) / nanosecondsPerInstruction, err
}

// busyNanoseconds returns the run time of all tasks (Documentation/scheduler/sched-stats.rst).
func busyNanoseconds() (int64, error) {
	if err := waitUntilIdle(); err != nil {
		return 0, err
	}
	text, err := os.ReadFile("/proc/schedstat")
	if err != nil {
		return 0, err
	}
	_, line, _ := strings.Cut(string(text), "\ncpu0 ")
	fields := strings.Fields(line)
	if len(fields) < 7 || strings.Contains(line, "\ncpu") {
		return 0, fmt.Errorf("/proc/schedstat does not describe exactly one CPU: %q", text)
	}
	return strconv.ParseInt(fields[6], 10, 64)
}

// waitUntilIdle waits until only the caller can run. The kernel adds a task's time when the task leaves the CPU.
func waitUntilIdle() error {
	for end := time.Now().Add(time.Minute); time.Now().Before(end); {
		// time.Sleep would also wake other threads of the runtime.
		if err := syscall.Nanosleep(&syscall.Timespec{Nsec: 1e6}, nil); err != nil && err != syscall.EINTR {
			return err
		}
		load, err := os.ReadFile("/proc/loadavg")
		if err != nil || strings.Contains(string(load), " 1/") {
			return err
		}
	}
	return errors.New("the guest has been busy for a minute")
}
