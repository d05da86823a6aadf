// Package holders finds and ends the processes and mounts that keep a pool from being exported.
// It needs root and the host's namespaces. It compares mount IDs and device numbers, not paths.
//
// It does not find users inside the kernel, such as loop devices, swap and device-mapper. It also
// misses lazily unmounted filesystems, and unused mounts in other mount namespaces.
package holders

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Holder is a process or a mount that keeps a pool busy.
type Holder struct {
	// PID is zero for a mount.
	PID int
	// Name is the command of a process, or the source of a mount.
	Name string
	// Path is the file that a process uses, or the mount point.
	Path string
}

// String returns a description such as "bash (PID 812) in /tank".
func (h Holder) String() string {
	if h.PID == 0 {
		return fmt.Sprintf("%s mounted at %s", h.Name, h.Path)
	}
	return fmt.Sprintf("%s (PID %d) in %s", h.Name, h.PID, h.Path)
}

// Find returns the holders of a pool, processes first. It omits kernel threads, PID 1, the caller,
// tarn.service, the NFS daemons and udev. Each step that can block has a timeout.
// With an error, Find still returns the holders that it found.
func Find(pool string) ([]Holder, error) { return local.find(pool) }

// Release kills the processes and unmounts the mounts that Find returns. It detaches a foreign
// mount without killing its users. It continues after an error, and returns the holders that it
// killed or unmounted.
func Release(pool string) ([]Holder, error) { return local.release(pool) }

func (h host) find(pool string) ([]Holder, error) {
	s, err := h.newScan(pool)
	if err != nil {
		return nil, err
	}
	found, processErr := s.processes()
	mounts, mountErr := s.blockingMounts()
	for _, m := range mounts {
		found = append(found, m.holder())
	}
	return found, errors.Join(processErr, mountErr)
}

func (h host) release(pool string) ([]Holder, error) {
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
func (h host) killAll(pool string, found []Holder) (killed []Holder, err error) {
	pinned := map[int]process{}
	for _, holder := range found {
		p, pinErr := h.pin(holder.PID)
		if pinErr == nil {
			pinned[holder.PID] = p
			defer func() { err = errors.Join(err, p.close()) }()
		} else if !isGone(pinErr) {
			err = errors.Join(err, fmt.Errorf("cannot kill %s: %w", holder, pinErr))
		}
	}
	if len(pinned) == 0 {
		return nil, err
	}
	confirmed, findErr := h.find(pool)
	err = errors.Join(err, findErr)
	for _, holder := range slices.DeleteFunc(confirmed, func(c Holder) bool { return pinned[c.PID] == nil }) {
		if killErr := pinned[holder.PID].kill(); killErr == nil {
			killed = append(killed, holder)
		} else if !isGone(killErr) {
			err = errors.Join(err, fmt.Errorf("cannot kill %s: %w", holder, killErr))
		}
	}
	deadline := time.Now().Add(h.timeout)
	for _, holder := range killed {
		if waitErr := pinned[holder.PID].wait(deadline); waitErr != nil {
			err = errors.Join(err, fmt.Errorf("cannot end %s: %w", holder, waitErr))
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
