// Package procs reads from /proc which files and mounts the processes of a host have. It reports facts, and does not
// decide who counts as the user of a volume.
//
// Another process cannot block it. A read that waits for a process, or for that process's filesystem, ends with
// ErrTimeout, which never means that there was nothing to find.
package procs

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

const (
	// maxListings limits how often a walk lists /proc for the children of processes that have exited meanwhile.
	maxListings = 8
	// inspectors is the number of processes whose timeouts run at the same time.
	inspectors = 32
)

// Reader reads one proc filesystem. It needs root for the processes of other users.
type Reader struct {
	Dir string
	// Timeout limits each single read.
	Timeout time.Duration
}

// Host reads the processes of this host.
var Host = Reader{Dir: "/proc", Timeout: 5 * time.Second}

// Process is the result of an inspection.
type Process struct {
	PID int
	// Namespace identifies its mount namespace.
	Namespace string
	// Files has its open and mapped files, its root and its working directory, if they are on the given devices.
	Files []File
	// Unread wraps ErrTimeout if Files may be incomplete, and is otherwise nil.
	Unread error
	// task is the directory of a live thread.
	task string
}

// IsGone reports whether an error means that a process has exited, or that a file or device has disappeared.
func IsGone(err error) bool {
	// Opening mountinfo fails with EINVAL while a process exits.
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ENXIO) || errors.Is(err, unix.EINVAL)
}

func (r Reader) dirOf(pid int) string { return r.Dir + "/" + strconv.Itoa(pid) }

// Walk calls visit with the result of Inspect for each process but the caller. The calls do not overlap. It then
// lists the processes again, so visit may ignore one that has exited: its children follow.
func (r Reader) Walk(devices Devices, visit func(Process, error)) error {
	seen := map[int]bool{os.Getpid(): true}
	for range maxListings {
		entries, err := os.ReadDir(r.Dir)
		if err != nil {
			return err
		}
		var pids []int
		for _, e := range entries {
			if pid, err := strconv.Atoi(e.Name()); err == nil && !seen[pid] {
				pids, seen[pid] = append(pids, pid), true
			}
		}
		if len(pids) == 0 {
			break
		}
		found, errs := make([]Process, len(pids)), make([]error, len(pids))
		var group errgroup.Group
		group.SetLimit(inspectors)
		for i, pid := range pids {
			group.Go(func() error {
				found[i], errs[i] = r.Inspect(pid, devices)
				return nil
			})
		}
		if err := group.Wait(); err != nil {
			return err
		}
		for i := range pids {
			visit(found[i], errs[i])
		}
	}
	return nil
}

// Inspect returns the facts of one process. IsGone accepts its error for a zombie and for a thread of the kernel.
// With an error, the result has the facts that were read until then.
func (r Reader) Inspect(pid int, devices Devices) (p Process, err error) {
	p.PID = pid
	if p.task, err = r.liveTask(pid); err != nil {
		return p, err
	}
	if p.Namespace, err = namespaceOf(p.task); err != nil || len(devices) == 0 {
		return p, err
	}
	for _, read := range []func(string, Devices) ([]File, error){r.openFiles, r.mappedFiles} {
		files, err := read(p.task, devices)
		if p.Files = append(p.Files, files...); errors.Is(err, ErrTimeout) {
			p.Unread = err
		} else if err != nil {
			return p, err
		}
	}
	return p, nil
}

// liveTask returns the directory of a thread that runs a program, because other threads can outlive the first.
func (r Reader) liveTask(pid int) (string, error) {
	dir := r.dirOf(pid)
	if _, err := os.Readlink(dir + "/exe"); !IsGone(err) {
		return dir, err
	}
	threads, err := os.ReadDir(dir + "/task")
	for _, thread := range threads {
		task := r.Dir + "/" + thread.Name()
		if _, err := os.Readlink(task + "/exe"); !IsGone(err) {
			return task, err
		}
	}
	return "", cmp.Or(err, fs.ErrNotExist)
}
