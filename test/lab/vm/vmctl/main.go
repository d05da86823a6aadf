// Command vmctl starts and controls test VMs. Use it through the scripts in hack/vm.
package main

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"syscall"
)

// Exit statuses of vmctl itself.
const (
	exitUsage   = 2
	exitTimeout = 124
	exitDied    = 125
)

// failure is an error with a specific exit status.
type failure struct {
	status int
	text   string
}

func (f *failure) Error() string { return f.text }

func usage(format string, args ...any) error {
	return &failure{exitUsage, fmt.Sprintf(format, args...)}
}

// Pdeathsig kills qemu when the thread that started it exits, so stay on the main thread.
func init() { runtime.LockOSThread() }

// keepFiles keeps inherited file descriptors from child processes. Otherwise a guest that
// outlives vmctl would hold the caller's pipes open.
func keepFiles() {
	names, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return
	}
	for _, name := range names {
		if fd, err := strconv.Atoi(name.Name()); err == nil && fd > 2 {
			syscall.CloseOnExec(fd)
		}
	}
}

func main() {
	keepFiles()
	var status int
	var err error
	switch command := append(os.Args, "")[1]; command {
	case "run":
		status, err = run(os.Args[2:])
	case "supervise":
		status, err = supervise(os.Args[2:])
	case "exec":
		status, err = execIn(os.Args[2:])
	case "stop":
		err = control(command, "--kill", os.Args[2:])
	case "pause", "resume":
		err = control(command, "--disks", os.Args[2:])
	default:
		err = usage("unknown command %q", command)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "vm:", err)
		status = 1
		if f := (*failure)(nil); errors.As(err, &f) {
			status = f.status
		}
	}
	os.Exit(status)
}
