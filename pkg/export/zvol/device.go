package zvol

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/zfs/zvoldev"
)

// Device is an open block device on this host.
type Device struct {
	Major, Minor uint32
	SizeBytes    int64
	// Zvol is empty unless the device was opened through a link in Dir.
	Zvol zvoldev.Info
	// Handle keeps the device open. It may be nil.
	Handle io.Closer
}

// Close closes the device.
func (d Device) Close() error {
	if d.Handle == nil {
		return nil
	}
	return d.Handle.Close()
}

// Path returns a path such as /dev/zd16. Unlike udev's link, it refers to the same device for as long as that is open.
func (d Device) Path() (string, error) { return pathOf(fmt.Sprintf("%d:%d", d.Major, d.Minor)) }

func pathOf(number string) (string, error) {
	dir, err := os.Readlink("/sys/dev/block/" + number)
	if err != nil {
		return "", err
	}
	return "/dev/" + filepath.Base(dir), nil
}

type descriptor int

func (d descriptor) Close() error { return unix.Close(int(d)) }

// Dir holds the links to the zvols.
const Dir = "/dev/zvol/"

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
	d := Device{Major: unix.Major(stat.Rdev), Minor: unix.Minor(stat.Rdev), SizeBytes: int64(size), Handle: descriptor(fd)}
	if strings.HasPrefix(path, Dir) {
		if d.Zvol, err = zvoldev.Inspect(fd); err != nil {
			return Device{}, fmt.Errorf("%s: %w", path, err)
		}
		if linkTo(d.Zvol.Dataset) != path {
			return Device{}, fmt.Errorf("%s: %w", path, zvoldev.ErrStaleLink)
		}
	}
	return d, nil
}

// linkTo returns the path of a zvol's link, in which udev replaces spaces with plus signs.
func linkTo(dataset string) string { return Dir + strings.ReplaceAll(dataset, " ", "+") }

// LinkOf returns the path below Dir of the zvol with the number MAJOR:MINOR. It does no I/O if the zvol is open.
func LinkOf(number string) (string, error) {
	path, err := pathOf(number)
	if err != nil {
		return "", err
	}
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return "", fmt.Errorf("cannot open device %s: %w", number, err)
	}
	name, err := zvoldev.Name(fd)
	if err := errors.Join(err, unix.Close(fd)); err != nil {
		return "", err
	}
	return linkTo(name), nil
}

func ioctl(fd int, request uintptr, arg unsafe.Pointer) error {
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(arg))
	if errno != 0 {
		return errno
	}
	return nil
}
