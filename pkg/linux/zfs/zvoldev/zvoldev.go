// Package zvoldev finds and opens the device of a zvol. All of Tarn uses it for that, which test/layout enforces.
//
// udev's link in /dev/zvol is only a hint. It can be late or lost, and it can point to another zvol, because ZFS gives
// the number of a removed device to the next new one at once. So this package reads the name from each open device.
package zvoldev

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ErrOutdated means that ZFS is about to replace the device of a zvol.
var ErrOutdated = errors.New("ZFS has not applied the zvol's volmode yet")

// ErrRestartSys is the kernel-internal errno ERESTARTSYS. zvol_open returns it if another
// command holds the pool namespace lock for a second (zvol_open_timeout_ms in
// module/os/linux/zfs/zvol_os.c). The kernel's targets pass it on to user space.
const ErrRestartSys = syscall.Errno(512)

// Remedy returns advice for an administrator after the wait for a device has ended with err.
func Remedy(err error) string {
	switch {
	case errors.Is(err, ErrOutdated):
		return "set the same volmode again with `zfs set`, and stop the users of any zvol in this pool that has I/O errors"
	case errors.Is(err, ErrRestartSys):
		return "wait until the running zfs and zpool commands have ended"
	}
	return "check `zfs get volmode,keystatus` and `zpool status`"
}

// blkZNAME is the ioctl that returns the dataset name of a zvol. OpenZFS defines it as
// BLKZNAME, _IOR(0x12, 125, char[256]), in include/sys/fs/zfs.h.
const blkZNAME = 2<<30 | nameBytes<<16 | 0x12<<8 | 125

const nameBytes = 256 // ZFS_MAX_DATASET_NAME_LEN

// Name returns the name of the zvol that fd refers to.
func Name(fd int) (string, error) {
	var name [nameBytes]byte
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), blkZNAME, uintptr(unsafe.Pointer(&name))); errno != 0 {
		return "", fmt.Errorf("not a zvol: %w", errno)
	}
	return unix.ByteSliceToString(name[:]), nil
}

// Info describes the device of a zvol.
type Info struct {
	Dataset string
	// AllowsPartitions is false if the zvol had volmode=dev when ZFS created this device.
	AllowsPartitions bool
}

// Device is the open device of a zvol. Until it is closed, its path and its number refer to no other zvol.
type Device struct {
	Info
	// Path is the kernel's own node, such as /dev/zd16.
	Path         string
	Major, Minor uint32
	SizeBytes    int64

	file *os.File
}

// Close closes the device.
func (d *Device) Close() error { return d.file.Close() }

// Reopen returns another descriptor of the device, with the flags of open(2).
func (d *Device) Reopen(flag int) (*os.File, error) { return os.OpenFile(d.Path, flag, 0) }

// openNode opens a device such as zd16 for reading, which a read-only zvol permits too.
func openNode(node string) (_ *Device, err error) {
	d := &Device{Path: "/dev/" + node}
	fd, err := unix.Open(d.Path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: d.Path, Err: err}
	}
	d.file = os.NewFile(uintptr(fd), d.Path)
	if err := d.inspect(fd); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot inspect %s: %w", d.Path, err), d.Close())
	}
	return d, nil
}

func (d *Device) inspect(fd int) (err error) {
	if d.Dataset, err = Name(fd); err != nil {
		return err
	}
	var stat unix.Stat_t
	if err := unix.Fstat(fd, &stat); err != nil {
		return err
	}
	d.Major, d.Minor = unix.Major(stat.Rdev), unix.Minor(stat.Rdev)
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.BLKGETSIZE64, uintptr(unsafe.Pointer(&d.SizeBytes))); errno != 0 {
		return errno
	}
	// With volmode=dev, a device has only one minor number (zvol_alloc in zvol_os.c).
	minors, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/range", d.Major, d.Minor))
	d.AllowsPartitions = strings.TrimSpace(string(minors)) != "1"
	return err
}
