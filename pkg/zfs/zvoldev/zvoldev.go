// Package zvoldev asks the kernel about the open device of a zvol.
//
// A link in /dev/zvol does not prove which zvol it opens. ZFS gives the number of a removed device to the next new one
// at once, and udev updates the links later.
package zvoldev

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ErrStaleLink means that udev has not updated a link yet.
var ErrStaleLink = errors.New("the link still points to another zvol")

// ErrOutdated means that ZFS is about to replace the device of a zvol.
var ErrOutdated = errors.New("ZFS has not applied the zvol's volmode yet")

// Remedy returns advice for an administrator after the wait for a device has ended with err.
func Remedy(err error) string {
	if errors.Is(err, ErrOutdated) {
		return "set the same volmode again with `zfs set`, and stop the users of any zvol in this pool that has I/O errors"
	}
	return "check that udev is running"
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

// Inspect describes the device that fd refers to.
func Inspect(fd int) (Info, error) {
	name, err := Name(fd)
	if err != nil {
		return Info{}, err
	}
	var stat unix.Stat_t
	if err := unix.Fstat(fd, &stat); err != nil {
		return Info{}, err
	}
	// With volmode=dev, a device has only one minor number (zvol_alloc in zvol_os.c).
	minors, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/range", unix.Major(stat.Rdev), unix.Minor(stat.Rdev)))
	return Info{Dataset: name, AllowsPartitions: strings.TrimSpace(string(minors)) != "1"}, err
}
