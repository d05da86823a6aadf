// Package blockers finds and ends the processes and mounts that keep a pool from being exported.
// It needs root and the host's namespaces. It compares mount IDs and device numbers, not paths.
//
// It does not find users inside the kernel, such as loop devices, swap and device-mapper. It also
// misses lazily unmounted filesystems, and unused mounts in other mount namespaces.
package blockers

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

// Blocker is a process or a mount that keeps a pool busy.
type Blocker struct {
	// PID is zero for a mount.
	PID int
	// Name is the command of a process, or the source of a mount.
	Name string
	// Path is the file that a process uses, or the mount point.
	Path string
}

// String returns a description such as "bash (PID 812) in /tank".
func (b Blocker) String() string {
	if b.PID == 0 {
		return fmt.Sprintf("%s mounted at %s", b.Name, b.Path)
	}
	return fmt.Sprintf("%s (PID %d) in %s", b.Name, b.PID, b.Path)
}

// Find returns the blockers of a pool, processes first. It omits kernel threads, PID 1, the caller,
// tarn.service, the NFS daemons and udev. Each step that can block has a timeout.
// With an error, Find still returns the blockers that it found. The error wraps procs.ErrTimeout if a process hangs.
func Find(pool string) ([]Blocker, error) { return local.find(pool) }

// Release kills the processes and unmounts the mounts that Find returns. It detaches a foreign
// mount without killing its users. It continues after an error, and returns the blockers that it
// killed or unmounted.
func Release(pool string) ([]Blocker, error) { return local.release(pool) }

func (h host) find(pool string) ([]Blocker, error) {
	s, err := h.newScan(pool)
	if err != nil {
		return nil, err
	}
	return s.blockers()
}

// Describe is like Find for a single dataset, and returns the descriptions.
func Describe(dataset string) (names []string, _ error) {
	s, err := local.newScanBelow(dataset)
	if err != nil {
		return nil, err
	}
	found, err := s.blockers()
	for _, b := range found {
		names = append(names, b.String())
	}
	return names, err
}

func (s *scan) blockers() ([]Blocker, error) {
	found, processErr := s.processes()
	mounts, mountErr := s.blockingMounts()
	for _, m := range mounts {
		found = append(found, m.blocker())
	}
	return found, errors.Join(processErr, mountErr)
}

func (h host) release(pool string) ([]Blocker, error) {
	s, err := h.newScan(pool)
	if err != nil {
		return nil, err
	}
	found, findErr := s.processes()
	killed, killErr := h.killAll(pool, found)
	unmounted, unmountErr := s.unmountAll()
	return append(killed, unmounted...), errors.Join(findErr, killErr, unmountErr)
}

// killAll pins the processes, and kills those that a second scan confirms. The kernel may have
// reused a PID or a mount ID since the first scan.
func (h host) killAll(pool string, found []Blocker) (killed []Blocker, err error) {
	pinned := map[int]process{}
	for _, blocker := range found {
		p, pinErr := h.pin(blocker.PID)
		if pinErr == nil {
			pinned[blocker.PID] = p
			defer func() { err = errors.Join(err, p.close()) }()
		} else if !procs.IsGone(pinErr) {
			err = errors.Join(err, fmt.Errorf("cannot kill %s: %w", blocker, pinErr))
		}
	}
	if len(pinned) == 0 {
		return nil, err
	}
	confirmed, findErr := h.find(pool)
	err = errors.Join(err, findErr)
	for _, blocker := range slices.DeleteFunc(confirmed, func(c Blocker) bool { return pinned[c.PID] == nil }) {
		if killErr := pinned[blocker.PID].kill(); killErr == nil {
			killed = append(killed, blocker)
		} else if !procs.IsGone(killErr) {
			err = errors.Join(err, fmt.Errorf("cannot kill %s: %w", blocker, killErr))
		}
	}
	deadline := time.Now().Add(h.timeout)
	for _, blocker := range killed {
		if waitErr := pinned[blocker.PID].wait(deadline); waitErr != nil {
			err = errors.Join(err, fmt.Errorf("cannot end %s: %w", blocker, waitErr))
		}
	}
	return killed, err
}

var errTimeout = errors.New("timeout")

// bounded stops waiting for work after limit. A blocked system call keeps its thread.
func bounded[T any](limit time.Duration, work func() (T, error)) (T, error) {
	var value, zero T
	done := make(chan error, 1)
	go func() {
		var err error
		value, err = work()
		done <- err
	}()
	select {
	case err := <-done:
		return value, err
	case <-time.After(limit):
		return zero, errTimeout
	}
}
