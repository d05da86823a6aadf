package lio

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/retry"
)

// Device is an open block device on this host.
type Device struct {
	Major, Minor uint32
	SizeBytes    int64

	handle io.Closer // may be nil
}

// Close closes the device.
func (d Device) Close() error {
	if d.handle == nil {
		return nil
	}
	return d.handle.Close()
}

type descriptor int

func (d descriptor) Close() error { return unix.Close(int(d)) }

// blkZNAME is the ioctl that returns the dataset name of a zvol. OpenZFS defines it as
// BLKZNAME, _IOR(0x12, 125, char[256]), in include/sys/fs/zfs.h.
const blkZNAME = 2<<30 | zvolNameBytes<<16 | 0x12<<8 | 125

const zvolNameBytes = 256 // ZFS_MAX_DATASET_NAME_LEN

const zvolDir = "/dev/zvol/"

// HostDevice opens a block device, which the caller must close. Opening a zvol is slow
// unless it is already open, so the returned handle speeds up later opens.
//
// If the path is a link under /dev/zvol, HostDevice verifies that it opened the right zvol.
// udev updates these links asynchronously, so a stale link can point to another zvol.
func HostDevice(path string) (_ Device, err error) {
	var stat unix.Stat_t
	if err := unix.Stat(path, &stat); err != nil {
		return Device{}, fmt.Errorf("%s: %w", path, err)
	}
	if stat.Mode&unix.S_IFMT != unix.S_IFBLK {
		return Device{}, fmt.Errorf("%s is not a block device", path)
	}
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return Device{}, fmt.Errorf("open %s: %w", path, err)
	}
	defer func() {
		if err != nil {
			_ = unix.Close(fd)
		}
	}()
	if err := unix.Fstat(fd, &stat); err != nil {
		return Device{}, fmt.Errorf("%s: %w", path, err)
	}
	if stat.Mode&unix.S_IFMT != unix.S_IFBLK {
		return Device{}, fmt.Errorf("%s is not a block device", path)
	}
	var size uint64
	if err := ioctl(fd, unix.BLKGETSIZE64, unsafe.Pointer(&size)); err != nil {
		return Device{}, fmt.Errorf("cannot read the size of %s: %w", path, err)
	}
	if name, ok := strings.CutPrefix(path, zvolDir); ok {
		if err := checkZvol(fd, name); err != nil {
			return Device{}, fmt.Errorf("%s: %w", path, err)
		}
	}
	return Device{Major: unix.Major(stat.Rdev), Minor: unix.Minor(stat.Rdev), SizeBytes: int64(size), handle: descriptor(fd)}, nil
}

var errStaleLink = errors.New("the link still points to another zvol")

// checkZvol verifies that fd refers to the expected zvol. name is the zvol's path relative to
// /dev/zvol. In such paths, udev replaces spaces with plus signs.
func checkZvol(fd int, name string) error {
	var buf [zvolNameBytes]byte
	if err := ioctl(fd, blkZNAME, unsafe.Pointer(&buf)); err != nil {
		return fmt.Errorf("not a zvol: %w", err)
	}
	if zvol := unix.ByteSliceToString(buf[:]); strings.ReplaceAll(zvol, " ", "+") != name {
		return errStaleLink
	}
	return nil
}

func ioctl(fd int, request uintptr, arg unsafe.Pointer) error {
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(arg))
	if errno != 0 {
		return errno
	}
	return nil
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

// restartSys is the kernel-internal errno ERESTARTSYS. zvol_open returns it if another
// command holds the pool namespace lock for a second (zvol_open_timeout_ms in
// module/os/linux/zfs/zvol_os.c). LIO passes it on to user space.
const restartSys = syscall.Errno(512)

// transientOpenError means that LIO could not open a device that existed a moment ago. One
// cause is a concurrent zfs command. Another cause is udev, which briefly removes the device
// link when a new zvol has the name of a recently destroyed zvol.
type transientOpenError struct{ error }

func (e *transientOpenError) Unwrap() error { return e.error }

// maxTurnWait limits the wait in openInTurn, so that one hung zvol does not block the others.
const maxTurnWait = 5 * time.Second

// openInTurn opens a device. Devices that LIO does not serve yet are opened one at a time.
//
// The first open of a zvol takes a ZFS lock that all pools share. In OpenZFS 2.1, concurrent
// opens spin until that lock is free, which slows down the open that holds the lock (zvol_open
// in zvol_os.c).
func (e *Exporter) openInTurn(ctx context.Context, path string, served bool) (Device, error) {
	if !served {
		waiting, cancel := context.WithTimeout(ctx, maxTurnWait)
		defer cancel()
		if e.firstOpen.Acquire(waiting, 1) == nil {
			defer e.firstOpen.Release(1)
		}
	}
	return e.device(path)
}

// withDevice waits for a block device of the given size to appear at the given path. It then
// passes the device to the `use` callback, and retries if the callback returns a
// transientOpenError. The `served` callback must report whether LIO has the device open.
//
// withDevice never creates files in /dev itself. See newDeviceRecovery for how a missing
// device is restored.
func (e *Exporter) withDevice(ctx context.Context, path string, sizeBytes int64, served func() (bool, error), use func(Device) error) error {
	wasServed, err := served()
	if err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, e.deviceWait)
	defer cancel()
	began := time.Now()
	var result, recreateErr error
	recoverDevice := e.newDeviceRecovery(path, func() bool {
		is, err := served()
		return is || err != nil
	})
	relinkAfter := e.triggerAfter
	err = poll(waiting, func() error {
		d, err := e.openInTurn(waiting, path, wasServed)
		if since := time.Since(began); errors.Is(err, errStaleLink) && since > relinkAfter && e.udevIdle() {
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
	remedy := "check that udev is running"
	if !e.udevIdle() {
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
func (e *Exporter) newDeviceRecovery(path string, served func() bool) func(ctx context.Context, since time.Duration) error {
	triggerAfter, recreated := e.triggerAfter, e.recreate == nil
	return func(ctx context.Context, since time.Duration) error {
		log := e.log.WithField("device", path)
		if e.triggerUdev != nil && since > triggerAfter && e.udevIdle() {
			triggerAfter = 2 * since
			log.Info("zvol link missing, triggering udev")
			if err := e.triggerUdev(); err != nil {
				log.WithError(err).Warn("cannot trigger udev")
			}
		}
		if !recreated && since > e.recreateAfter && e.udevIdle() && !served() {
			recreated = true
			log.Warn("zvol link is still missing; trying to recreate the device")
			if err := e.recreate(ctx, path); err != nil {
				log.WithError(err).Warn("cannot recreate the device")
				return err
			}
		}
		return nil
	}
}
