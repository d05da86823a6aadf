// Package child is the process that makes the system calls of package kernel. Any program that
// imports this package, including a test binary, acts as that process if os.Args[0] equals Tool.
//
// The package must not import more than it does now. Go initializes a package soon after its
// imports, so the process exits before the program's large libraries are initialized.
package child

import (
	"errors"
	"os"
	"strconv"
	"syscall"
)

// Tool is the child's name in process lists, logs and metrics.
const Tool = "tarn-syscall"

// A failed system call ends the process with the status ErrnoBase plus its error number. Other
// failures have a status below ErrnoBase.
const (
	ErrnoBase = 100
	maxStatus = 255
)

var errUsage = errors.New("usage: " + Tool + " stat|statfs PATH | write FILE TEXT | setro|setrw|flush DEVICE |" +
	" mount SOURCE TARGET TYPE FLAGS DATA | bindro SOURCE TARGET | unmount TARGET FLAGS")

func init() {
	if len(os.Args) == 0 || os.Args[0] != Tool {
		return
	}
	err := serve(os.Args[1:])
	if err == nil {
		os.Exit(0)
	}
	_, _ = os.Stderr.WriteString(err.Error() + "\n") // the status reports the failure too
	if errno := syscall.Errno(0); errors.As(err, &errno) && errno <= maxStatus-ErrnoBase {
		os.Exit(ErrnoBase + int(errno))
	}
	os.Exit(1)
}

func serve(args []string) error {
	is := func(verb string, operands int) bool { return len(args) == 1+operands && args[0] == verb }
	switch {
	case is("stat", 1):
		return stat(args[1])
	case is("statfs", 1):
		return statfs(args[1])
	case is("write", 2):
		return write(args[1], args[2])
	case is("setro", 1):
		return ioctl(args[1], blkROSet, 1)
	case is("setrw", 1):
		return ioctl(args[1], blkROSet, 0)
	case is("flush", 1):
		return ioctl(args[1], blkFlushBuffers, 0)
	case is("mount", 5):
		return withFlags(args[4], func(flags int) error { return syscall.Mount(args[1], args[2], args[3], uintptr(flags), args[5]) })
	case is("bindro", 2):
		return bindReadOnly(args[1], args[2])
	case is("unmount", 2):
		return withFlags(args[2], func(flags int) error { return syscall.Unmount(args[1], flags) })
	}
	return errUsage
}

func withFlags(text string, call func(flags int) error) error {
	flags, err := strconv.ParseUint(text, 0, 31)
	if err != nil {
		return err
	}
	return call(int(flags))
}
