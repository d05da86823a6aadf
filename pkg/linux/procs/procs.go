// Package procs reads from /proc which files and mounts the processes of a host have. It reports facts, and does not
// decide who counts as the user of a volume.
//
// Another process cannot block it. A read that waits for a process, or for that process's filesystem, ends with
// ErrTimeout, which never means that there was nothing to find.
package procs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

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
	// WalksCaller makes a walk include the calling process.
	WalksCaller bool
	// Stat returns the facts of the file behind a link that the filter needs. If it is nil, statx(2) returns all.
	Stat func(link string) (_ File, exists bool)
}

// Host reads the processes of this host.
var Host = Reader{Dir: "/proc", Timeout: 5 * time.Second}

// Process is the result of an inspection.
type Process struct {
	PID int
	// Namespace identifies its mount namespace.
	Namespace string
	// Files has its open and mapped files, its program, its root and its working directory, if the filter has them.
	Files []File
	// Unread wraps ErrTimeout if Files may be incomplete, and is otherwise nil.
	Unread error
	// task is the directory of a live thread.
	task string
}

// IsGone reports whether an error means that a process has exited, or that a file or device has disappeared.
func IsGone(err error) bool {
	// Opening mountinfo fails with EINVAL while a process exits.
	return slices.ContainsFunc([]error{fs.ErrNotExist, unix.ESRCH, unix.ENXIO, unix.EINVAL}, func(gone error) bool { return errors.Is(err, gone) })
}

func (r Reader) dirOf(pid int) string { return r.Dir + "/" + strconv.Itoa(pid) }

// List returns the PIDs in a proc filesystem. It never waits for a process.
func List(proc fs.FS) ([]int, error) {
	entries, err := fs.ReadDir(proc, ".")
	var pids []int
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids, err
}

// Walk calls visit with the result of Inspect for each process. The calls do not overlap. It then lists the
// processes again, so visit may ignore one that has exited: its children follow.
//
// When ctx ends, Walk visits only the processes that it has inspected, and returns the context's error.
func (r Reader) Walk(ctx context.Context, filter Filter, visit func(Process, error)) error {
	seen := map[int]bool{os.Getpid(): !r.WalksCaller}
	for range maxListings {
		pids, err := List(os.DirFS(r.Dir))
		if err != nil {
			return fmt.Errorf("cannot list %s: %w", r.Dir, err)
		}
		pids = slices.DeleteFunc(pids, func(pid int) bool { return seen[pid] })
		if len(pids) == 0 {
			break
		}
		for i, result := range r.inspectAll(ctx, pids, filter) {
			seen[pids[i]] = true
			if result != nil {
				visit(result.process, result.err)
			}
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

// inspection is the result of Inspect.
type inspection struct {
	process Process
	err     error
}

// inspectAll returns nil for each process whose inspection has not finished when ctx ends. One that has begun
// continues, so that its hung read becomes overdue and does not delay the next walk.
func (r Reader) inspectAll(ctx context.Context, pids []int, filter Filter) []*inspection {
	finished, done := make([]atomic.Pointer[inspection], len(pids)), make(chan struct{})
	go func() {
		defer close(done)
		var group sync.WaitGroup
		slots := make(chan struct{}, inspectors)
		for i := 0; i < len(pids) && ctx.Err() == nil; i++ {
			slots <- struct{}{}
			group.Go(func() {
				p, err := r.Inspect(pids[i], filter)
				finished[i].Store(&inspection{p, err})
				<-slots
			})
		}
		group.Wait()
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
	results := make([]*inspection, len(pids))
	for i := range finished {
		results[i] = finished[i].Load()
	}
	return results
}

// Inspect returns the facts of one process. IsGone accepts its error for a zombie and for a thread of the kernel.
// With an error, the result has the facts that were read until then. With a nil filter, it reads no files.
func (r Reader) Inspect(pid int, filter Filter) (p Process, err error) {
	p.PID = pid
	if p.task, err = r.liveTask(pid); err != nil {
		return p, err
	}
	if p.Namespace, err = namespaceOf(p.task); err != nil || filter == nil {
		return p, err
	}
	for _, read := range []func(string, Filter) ([]File, error){r.openFiles, r.mappedFiles} {
		files, err := read(p.task, filter)
		p.Files = append(p.Files, files...)
		if errors.Is(err, ErrTimeout) {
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
