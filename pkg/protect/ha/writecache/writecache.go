// Package writecache reads and disables the volatile write caches of SATA, SAS, virtio and NVMe
// disks. It needs root. It never uses queue/write_cache, which only controls the kernel's flushes.
package writecache

import (
	"errors"
	"fmt"
	"sync"
	"time"
)

// ErrOn means that a device reports an enabled volatile write cache.
var ErrOn = errors.New("the volatile write cache is on")

// timeout limits a call, and each command. It equals the kernel's default for I/O, because a
// command that times out resets the device.
const timeout = 30 * time.Second

// cache is the write cache of one disk or NVMe controller.
type cache interface {
	fmt.Stringer
	// isOn reads the state from the device.
	isOn() (bool, error)
	// turnOff flushes the cache and requests the switch, which a device may ignore.
	turnOff() error
}

// Check returns nil if no device at or below disk reports a volatile write cache. The error wraps
// ErrOn if a cache is on. Any other error means that the state is unknown.
func Check(disk string) error {
	_, err := local.apply(disk, check)
	return err
}

// Disable turns off the caches at or below disk, and reads the result back. It reports whether it
// turned off any cache, even if another failed. The error wraps ErrOn if a cache is still on.
// If all caches are off, Disable only reads and causes no udev event. It returns within 30 seconds.
func Disable(disk string) (changed bool, err error) {
	return local.apply(disk, disable)
}

func check(c cache) (changed bool, err error) {
	on, err := c.isOn()
	if err != nil {
		return false, fmt.Errorf("cannot read the state of the write cache: %w", err)
	}
	if on {
		return false, ErrOn
	}
	return false, nil
}

func disable(c cache) (changed bool, err error) {
	if _, err := check(c); !errors.Is(err, ErrOn) {
		return false, err
	}
	switchErr := c.turnOff()
	_, err = check(c)
	switch {
	case err == nil:
		return true, switchErr
	case switchErr != nil:
		return false, fmt.Errorf("%w: %w", err, switchErr)
	default:
		return false, fmt.Errorf("%w, although the device accepted the request to disable it", err)
	}
}

// apply runs action on each cache at or below disk.
func (h host) apply(disk string, action func(cache) (bool, error)) (bool, error) {
	changed, err := bounded(disk, timeout, func() (bool, error) {
		dir, err := h.sysfsDir(disk)
		if err != nil {
			return false, err
		}
		caches, err := h.caches(dir)
		anyChanged := false
		for _, c := range caches {
			changed, actionErr := action(c)
			anyChanged = anyChanged || changed
			if actionErr != nil {
				err = errors.Join(err, fmt.Errorf("%s: %w", c, actionErr))
			}
		}
		return anyChanged, err
	})
	if err != nil {
		return changed, fmt.Errorf("disk %s: %w", disk, err)
	}
	return changed, nil
}

// semaphores maps each disk to a semaphore, so that a hung disk blocks only one thread.
var semaphores sync.Map

// bounded stops waiting for work after limit. The timeout of a command does not cover the time
// that it waits for a blocked queue.
func bounded(disk string, limit time.Duration, work func() (bool, error)) (bool, error) {
	type result struct {
		changed bool
		err     error
	}
	value, _ := semaphores.LoadOrStore(disk, make(chan struct{}, 1))
	sem, done, expired := value.(chan struct{}), make(chan result, 1), time.After(limit)
	select {
	case sem <- struct{}{}:
	case <-expired:
		return false, errors.New("cannot reach the device: an earlier command has not returned")
	}
	go func() {
		changed, err := work()
		<-sem
		done <- result{changed, err}
	}()
	select {
	case r := <-done:
		return r.changed, r.err
	case <-expired:
		return false, fmt.Errorf("cannot reach the device: timeout after %s", limit)
	}
}
