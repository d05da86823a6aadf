package diskio

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ext4ResizeFS is the ioctl number EXT4_IOC_RESIZE_FS, defined as _IOW('f', 16, __u64). The
// bits that encode _IOW differ between architectures. They are therefore copied from
// FS_IOC_SETFLAGS, which is another _IOW ioctl.
const ext4ResizeFS = unix.FS_IOC_SETFLAGS&0xe0000000 | 8<<16 | 'f'<<8 | 16

// GrowArgs returns the arguments that make the child process grow a mounted ext filesystem.
// The new size is given in filesystem blocks. The child does not open the device.
func GrowArgs(mountPath string, blocks uint64) []string {
	return []string{"grow", mountPath, strconv.FormatUint(blocks, 10)}
}

func grow(mountPath, size string) error {
	blocks, err := strconv.ParseUint(size, 10, 64)
	if err != nil {
		return err
	}
	dir, err := os.Open(mountPath)
	if err != nil {
		return err
	}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, dir.Fd(), ext4ResizeFS, uintptr(unsafe.Pointer(&blocks))); errno != 0 {
		err = fmt.Errorf("cannot grow %s to %d blocks: %w", mountPath, blocks, errno)
	}
	return errors.Join(err, dir.Close())
}
