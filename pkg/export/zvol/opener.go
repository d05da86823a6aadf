// Package zvol opens the devices of zvols for the exporters of disks. It waits for udev, and repairs
// missing or stale links. It runs no ZFS command itself.
package zvol

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sync/semaphore"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/zfs/zvoldev"
)

// defaultDeviceWait is the default timeout for a device to appear.
const defaultDeviceWait = 30 * time.Second

// defaultTriggerAfter is how long to wait for a device link before triggering udev. udev
// normally creates a link in less time.
const defaultTriggerAfter = time.Second

// defaultRecreateAfter is how long to wait for a device link before recreating the device.
// udev needs far less time to create a link, even on a busy host.
const defaultRecreateAfter = 10 * time.Second

// Opener waits for devices. The exporters of a process share one. Change its fields only before its first use.
type Opener struct {
	// Open opens a block device.
	Open func(path string) (Device, error)
	// Wait is the timeout for a device to appear.
	Wait time.Duration
	// Recreate is an optional function that recreates a missing device. It is called at most
	// once in each wait, after RecreateAfter.
	Recreate      func(ctx context.Context, path string) error
	RecreateAfter time.Duration
	// TriggerUdev is an optional function that makes udev create missing device links.
	// TriggerAfter is the delay before the first call.
	TriggerUdev  func() error
	TriggerAfter time.Duration
	// CheckVolmode is an optional function that returns an error if ZFS is about to replace a device.
	CheckVolmode func(ctx context.Context, device zvoldev.Info) error
	// UdevIdle reports whether udev's queue is empty.
	UdevIdle func() bool

	log       logrus.FieldLogger
	firstOpen *semaphore.Weighted
}

// NewOpener returns an Opener for this host.
func NewOpener(log logrus.FieldLogger) *Opener {
	return &Opener{
		Open: HostDevice, Wait: defaultDeviceWait, RecreateAfter: defaultRecreateAfter, TriggerAfter: defaultTriggerAfter,
		UdevIdle: isHostUdevIdle, log: log, firstOpen: semaphore.NewWeighted(1),
	}
}

// These intervals are used to poll for the device link of a zvol. The link appears some time
// after `zfs create` has returned.
const (
	firstPoll = time.Millisecond
	maxPoll   = 100 * time.Millisecond
)

// poll calls the given function at growing intervals, until the function succeeds or ctx
// ends. It returns the result of the last call.
func poll(ctx context.Context, try func() error) error {
	backoff := retry.Backoff{First: firstPoll, Max: maxPoll, Factor: 1.5}
	var err error
	for range backoff.Attempts(ctx) {
		if err = try(); err == nil {
			return nil
		}
	}
	return err
}

// ErrRestartSys is the kernel-internal errno ERESTARTSYS. zvol_open returns it if another
// command holds the pool namespace lock for a second (zvol_open_timeout_ms in
// module/os/linux/zfs/zvol_os.c). The kernel's targets pass it on to user space.
const ErrRestartSys = syscall.Errno(512)

// transientOpenError means that the target could not open a device that existed a moment ago. One
// cause is a concurrent zfs command. Another cause is udev, which briefly removes the device
// link when a new zvol has the name of a recently destroyed zvol.
type transientOpenError struct{ error }

func (e *transientOpenError) Unwrap() error { return e.error }

// RetryIfTransient takes the error with which the kernel failed to open a device. If that can be
// transient, it returns an error that makes With retry. Otherwise it returns nil.
func RetryIfTransient(path string, err error) error {
	for _, cause := range []error{ErrRestartSys, syscall.ENOENT, syscall.ENXIO, syscall.ENODEV, zvoldev.ErrStaleLink} {
		if errors.Is(err, cause) {
			return &transientOpenError{fault.New(fault.Unavailable, "cannot open %s, retry later: %w", path, err)}
		}
	}
	return nil
}

// RetryIfOutdated returns an error that makes With retry if ZFS is about to replace a device, because its volmode has
// changed. With calls it only for a device that allows partitions, because it can cost a command.
func (o *Opener) RetryIfOutdated(ctx context.Context, d Device) error {
	if o.CheckVolmode == nil {
		return nil
	}
	if err := o.CheckVolmode(ctx, d.Zvol); err != nil {
		return &transientOpenError{err}
	}
	return nil
}

// MaxSerialWait limits the wait in OpenSerially, so that one hung zvol does not block the others.
const MaxSerialWait = 5 * time.Second

// OpenSerially opens a device. Devices that the target does not serve yet are opened one at a time.
//
// The first open of a zvol takes a ZFS lock that all pools share. In OpenZFS 2.1, concurrent
// opens spin until that lock is free, which slows down the open that holds the lock (zvol_open
// in zvol_os.c).
func (o *Opener) OpenSerially(ctx context.Context, path string, served bool) (Device, error) {
	if !served {
		waiting, cancel := context.WithTimeout(ctx, MaxSerialWait)
		defer cancel()
		if o.firstOpen.Acquire(waiting, 1) == nil {
			defer o.firstOpen.Release(1)
		}
	}
	return o.Open(path)
}

// With waits for a block device of the given size to appear at the given path. It then
// passes the device to the `use` callback, and retries if the callback returns the error of
// RetryIfTransient. The `served` callback must report whether the target has the device open.
//
// With never creates files in /dev itself. See newDeviceRecovery for how a missing
// device is restored.
func (o *Opener) With(ctx context.Context, path string, sizeBytes int64, served func() (bool, error), use func(Device) error) error {
	wasServed, err := served()
	if err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, o.Wait)
	defer cancel()
	began := time.Now()
	var result, recreateErr error
	recoverDevice := o.newDeviceRecovery(path, func() bool {
		is, err := served()
		return is || err != nil
	})
	relinkAfter := o.TriggerAfter
	err = poll(waiting, func() error {
		d, err := o.OpenSerially(waiting, path, wasServed)
		if since := time.Since(began); errors.Is(err, zvoldev.ErrStaleLink) && since > relinkAfter && o.UdevIdle() {
			relinkAfter = 2 * since
			recreateErr = errors.Join(recreateErr, relink(waiting, path))
		}
		if errors.Is(err, fs.ErrNotExist) {
			recreateErr = errors.Join(recreateErr, recoverDevice(waiting, time.Since(began)))
		}
		defer d.Close() //nolint:errcheck // it was only read
		if err == nil && d.SizeBytes != sizeBytes {
			err = fmt.Errorf("device %s has %d bytes, but %d bytes are expected", path, d.SizeBytes, sizeBytes)
		}
		if err == nil && !wasServed && d.Zvol.AllowsPartitions { // Tarn's zvols have volmode=dev
			err = o.RetryIfOutdated(ctx, d)
		}
		if err != nil {
			return err
		}
		var late *transientOpenError
		if result = use(d); errors.As(result, &late) {
			return result
		}
		return nil
	})
	switch {
	case err == nil:
		return result
	case errors.Is(ctx.Err(), context.Canceled):
		return fmt.Errorf("wait for the device: %w", ctx.Err())
	}
	if recreateErr != nil {
		err = fmt.Errorf("%w; cannot recreate the device: %v", err, recreateErr)
	}
	remedy := zvoldev.Remedy(err)
	if !o.UdevIdle() {
		remedy = "udev is busy with other devices, see `tarn check`"
	}
	return fault.New(fault.Unavailable, "the volume's device did not appear within %s: %w: %s, then retry",
		time.Since(began).Round(time.Millisecond), err, remedy)
}

// newDeviceRecovery returns a function that tries to restore a missing device link. Call the
// function repeatedly while waiting for the link. It does nothing while udev is busy.
//
// At first, the function triggers udev at growing intervals, in case udev failed to create
// the link (see TriggerUnlinkedZvols).
//
// If the link is still missing later, the function recreates the device once, in case ZFS
// removed the device by mistake. That can happen when a new zvol reuses the name of a
// destroyed or renamed zvol, because ZFS removes old devices asynchronously and by name
// (zvol_remove_minors in module/zfs/zvol.c). An exported device is never recreated, because
// the node would lose its disk.
func (o *Opener) newDeviceRecovery(path string, served func() bool) func(ctx context.Context, since time.Duration) error {
	triggerAfter, recreated := o.TriggerAfter, o.Recreate == nil
	return func(ctx context.Context, since time.Duration) error {
		log := o.log.WithField("device", path)
		if o.TriggerUdev != nil && since > triggerAfter && o.UdevIdle() {
			triggerAfter = 2 * since
			log.Info("zvol link missing, triggering udev")
			if err := o.TriggerUdev(); err != nil {
				log.WithError(err).Warn("cannot trigger udev")
			}
		}
		if !recreated && since > o.RecreateAfter && o.UdevIdle() && !served() {
			recreated = true
			log.Warn("zvol link is still missing; trying to recreate the device")
			if err := o.Recreate(ctx, path); err != nil {
				log.WithError(err).Warn("cannot recreate the device")
				return err
			}
		}
		return nil
	}
}
