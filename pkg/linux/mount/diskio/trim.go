package diskio

import (
	"errors"
	"fmt"
	"io"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// fitrim is the ioctl number FITRIM, defined as _IOWR('X', 121, struct fstrim_range). _IOWR has the
// same two highest bits on all architectures.
const fitrim = 0xc0185879

// trimRange is struct fstrim_range of linux/fs.h.
type trimRange struct{ start, length, minLength uint64 }

// TrimArgs returns the arguments that make the child process discard the free blocks in a region of
// a mounted filesystem. The child fails unless the filesystem is on the given device. It prints the
// number of bytes that the kernel reports as discarded.
func TrimArgs(mountPath string, major, minor int, r Region) []string {
	return []string{"trim", mountPath, fmt.Sprintf("%d:%d %d+%d", major, minor, r.Offset, r.Length)}
}

func trim(mountPath, what string, stdout io.Writer) (err error) {
	var major, minor uint32
	var r trimRange
	if _, err := fmt.Sscanf(what, "%d:%d %d+%d", &major, &minor, &r.start, &r.length); err != nil {
		return fmt.Errorf("cannot parse %q: %w", what, err)
	}
	dir, err := os.Open(mountPath)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	// If someone has unmounted the volume, the directory belongs to the node's own disk.
	var st unix.Stat_t
	if err := unix.Fstat(int(dir.Fd()), &st); err != nil {
		return err
	}
	if uint64(st.Dev) != unix.Mkdev(major, minor) { //nolint:unconvert // the type differs between architectures
		return fmt.Errorf("%s is not on device %d:%d", mountPath, major, minor)
	}
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, dir.Fd(), fitrim, uintptr(unsafe.Pointer(&r)))
	if errno == unix.EINVAL && r.start > 0 {
		// The filesystem is smaller than its disk, and ends before the region (ext4_trim_fs, xfs_ioc_trim).
		r.length, errno = 0, 0
	}
	if errno != 0 {
		return fmt.Errorf("cannot trim %s: %w", mountPath, errno)
	}
	_, err = fmt.Fprintln(stdout, r.length)
	return err
}
