// Package zvol opens the devices of zvols for the exporters of disks. It waits for a new device, and restores
// a lost one. It runs no ZFS command itself.
package zvol

import (
	"cmp"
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
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
)

// defaultDeviceWait is the default timeout for a device to appear.
const defaultDeviceWait = 30 * time.Second

// defaultRecreateAfter is how long to wait for a device before recreating it. ZFS needs far less time
// to create a device, even on a busy host.
const defaultRecreateAfter = 10 * time.Second

// Opener waits for devices. The exporters of a process share one. Change its fields only before its first use.
type Opener struct {
	// Open is HostDevice, except in tests.
	Open func(source string) (Device, error)
	// Search is an optional function that finds a device if Open has no hint. SearchAfter is the delay before
	// the first search for a device that is not exported.
	Search      func(ctx context.Context, source string) (Device, error)
	SearchAfter time.Duration
	// Wait is the timeout for a device to appear.
	Wait time.Duration
	// Recreate is an optional function that recreates a missing device. It is called at most
	// once in each wait, after RecreateAfter.
	Recreate      func(ctx context.Context, dataset string) error
	RecreateAfter time.Duration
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
		Open: HostDevice, Search: searchHost, SearchAfter: zvoldev.LinkDelay, Wait: defaultDeviceWait, RecreateAfter: defaultRecreateAfter,
		UdevIdle: isHostUdevIdle, log: log, firstOpen: semaphore.NewWeighted(1),
	}
}

// These intervals are used to poll for the device of a zvol, which can appear some time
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

// transientOpenError means that the target could not open a device that existed a moment ago. One
// cause is a concurrent zfs command. Another cause is that ZFS has begun to remove the device.
type transientOpenError struct{ error }

func (e *transientOpenError) Unwrap() error { return e.error }

// RetryIfTransient takes the error with which the kernel failed to open a device. If that can be
// transient, it returns an error that makes With retry. Otherwise it returns nil.
func RetryIfTransient(path string, err error) error {
	for _, cause := range []error{zvoldev.ErrRestartSys, syscall.ENOENT, syscall.ENXIO, syscall.ENODEV} {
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
func (o *Opener) OpenSerially(ctx context.Context, source string, served bool) (Device, error) {
	if !served {
		waiting, cancel := context.WithTimeout(ctx, MaxSerialWait)
		defer cancel()
		if o.firstOpen.Acquire(waiting, 1) == nil {
			defer o.firstOpen.Release(1)
		}
	}
	return o.Open(source)
}

// With waits until the zvol that an export's source names has a device of the given size. It then
// passes the device to the `use` callback, and retries if the callback returns the error of
// RetryIfTransient. The `served` callback must report whether the target has the device open.
//
// With never creates files in /dev itself. See deviceWait.recreate for how a missing
// device is restored.
func (o *Opener) With(ctx context.Context, source string, sizeBytes int64, served func() (bool, error), use func(Device) error) error {
	wasServed, err := served()
	if err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, o.Wait)
	defer cancel()
	w := deviceWait{Opener: o, source: source, began: time.Now(), wasServed: wasServed, served: served}
	if !wasServed {
		w.pace = zvoldev.PaceAfter(o.SearchAfter)
	}
	var result error
	err = poll(waiting, func() error {
		d, err := w.open(waiting)
		if err != nil {
			return err
		}
		defer d.Close() //nolint:errcheck // it was only read
		if d.SizeBytes != sizeBytes {
			return fmt.Errorf("device %s has %d bytes, but %d bytes are expected", source, d.SizeBytes, sizeBytes)
		}
		if !wasServed && d.Zvol.AllowsPartitions { // Tarn's zvols have volmode=dev
			if err := o.RetryIfOutdated(ctx, d); err != nil {
				return err
			}
		}
		var late *transientOpenError
		if result = use(d); errors.As(result, &late) {
			return result
		}
		o.repairLink(d)
		return nil
	})
	switch {
	case err == nil:
		return result
	case errors.Is(ctx.Err(), context.Canceled):
		return fmt.Errorf("wait for the device: %w", ctx.Err())
	}
	if w.recreateErr != nil {
		err = fmt.Errorf("%w; cannot recreate the device: %v", err, w.recreateErr)
	}
	return fault.New(fault.Unavailable, "the volume's device did not appear within %s: %w: %s, then retry",
		time.Since(w.began).Round(time.Millisecond), err, zvoldev.Remedy(err))
}

// repairLink waits for a later call while udev is busy, because the link may be on its way.
func (o *Opener) repairLink(d Device) {
	if d.RepairLink == nil || !o.UdevIdle() {
		return
	}
	if err := d.RepairLink(); err != nil {
		o.log.WithError(err).WithField("dataset", d.Zvol.Dataset).Warn("cannot repair the link of a zvol")
	}
}

// deviceWait is the state of one call of With.
type deviceWait struct {
	*Opener
	source    string
	began     time.Time
	wasServed bool
	served    func() (bool, error)
	pace      zvoldev.Pace
	// searchErr is the result of the last search, which says more than a missing hint.
	searchErr   error
	isRecreated bool
	recreateErr error
}

func (w *deviceWait) open(ctx context.Context) (Device, error) {
	d, err := w.OpenSerially(ctx, w.source, w.wasServed)
	if err == nil || w.Search == nil {
		return d, err
	}
	w.pace.Do(func() {
		if d, w.searchErr = w.Search(ctx, w.source); errors.Is(w.searchErr, fs.ErrNotExist) {
			w.recreate(ctx)
		}
		err = w.searchErr
	})
	if err == nil {
		return d, nil
	}
	return Device{}, cmp.Or(w.searchErr, err)
}

// recreate recreates the device once, in case ZFS has removed it by mistake. That can happen when a new zvol reuses
// the name of a destroyed or renamed zvol, because ZFS removes old devices asynchronously and by name
// (zvol_remove_minors in module/zfs/zvol.c).
//
// Call it only after a search has found no device. Since OpenZFS 2.2.7, recreating an open device would fail its I/O,
// and block the pool's only zvol worker. A busy udev suggests that the worker is still creating devices.
func (w *deviceWait) recreate(ctx context.Context) {
	if w.Recreate == nil || w.isRecreated || time.Since(w.began) <= w.RecreateAfter || !w.UdevIdle() {
		return
	}
	if isServed, err := w.served(); isServed || err != nil {
		return
	}
	w.isRecreated = true
	dataset, _ := zvoldev.DatasetOf(w.source)
	log := w.log.WithField("dataset", dataset)
	log.Warn("zvol has no device; trying to recreate it")
	if w.recreateErr = w.Recreate(ctx, dataset); w.recreateErr != nil {
		log.WithError(w.recreateErr).Warn("cannot recreate the device")
	}
}
