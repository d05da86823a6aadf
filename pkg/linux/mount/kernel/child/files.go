package child

import (
	"errors"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"unsafe"
)

// The ioctls BLKROSET and BLKFLSBUF, defined as _IO(0x12, 93) and _IO(0x12, 97) in linux/fs.h.
var (
	blkROSet        = blockIO(93)
	blkFlushBuffers = blockIO(97)
)

func blockIO(number uintptr) uintptr {
	switch runtime.GOARCH {
	case "mips", "mipsle", "mips64", "mips64le", "ppc64", "ppc64le":
		number |= 1 << 29 // _IOC_NONE is not zero there
	}
	return 0x12<<8 | number
}

// stat calls both statfs(2) and stat(2).
func stat(path string) error {
	if err := syscall.Statfs(path, new(syscall.Statfs_t)); err != nil {
		return os.NewSyscallError("statfs", err)
	}
	return os.NewSyscallError("stat", syscall.Stat(path, new(syscall.Stat_t)))
}

// statfs prints six numbers: the block size, the total, free and available blocks, and the total
// and free inodes.
func statfs(path string) error {
	var st syscall.Statfs_t
	if err := syscall.Statfs(path, &st); err != nil {
		return err
	}
	var line []byte
	for _, n := range []uint64{uint64(st.Frsize), st.Blocks, st.Bfree, st.Bavail, st.Files, st.Ffree} {
		line = append(strconv.AppendUint(line, n, 10), ' ')
	}
	_, err := os.Stdout.Write(line)
	return err
}

func write(path, text string) error {
	return withFile(path, syscall.O_WRONLY, func(fd int) error {
		n, err := syscall.Write(fd, []byte(text))
		if err == nil && n < len(text) {
			return errors.New("short write")
		}
		return err
	})
}

// ioctl opens the device read-only, because udev probes a disk again after a writer closes it.
func ioctl(device string, request uintptr, value int32) error {
	return withFile(device, syscall.O_RDONLY, func(fd int) error {
		if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, uintptr(fd), request, uintptr(unsafe.Pointer(&value))); errno != 0 {
			return errno
		}
		return nil
	})
}

// withFile calls use with a descriptor of an existing file.
func withFile(path string, mode int, use func(fd int) error) error {
	fd, err := syscall.Open(path, mode, 0)
	if err != nil {
		return os.NewSyscallError("open", err)
	}
	return errors.Join(use(fd), syscall.Close(fd))
}
