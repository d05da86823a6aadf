package child

import (
	"errors"
	"os"
	"syscall"
	"unsafe"
)

// These values are from asm-generic/unistd.h, linux/fcntl.h and linux/mount.h. MIPS has other
// numbers for the calls, and returns ENOSYS.
const (
	sysOpenTree, sysMoveMount, sysMountSetattr = 428, 429, 442

	atCurrentDirectory = ^uintptr(99) // -100
	atEmptyPath        = 0x1000
	openTreeClone      = 1
	moveFromEmptyPath  = 4
	attributeReadOnly  = 1
)

// bindReadOnly makes a detached copy of the source read-only, and then attaches it at the target.
func bindReadOnly(source, target string) error {
	from, fromErr := syscall.BytePtrFromString(source)
	to, toErr := syscall.BytePtrFromString(target)
	if err := errors.Join(fromErr, toErr); err != nil {
		return err
	}
	tree, _, errno := syscall.Syscall(sysOpenTree, atCurrentDirectory, uintptr(unsafe.Pointer(from)), openTreeClone)
	if errno != 0 {
		return os.NewSyscallError("open_tree", errno)
	}
	// The exit of the process closes the descriptor, which frees a copy that is still detached.
	empty, attributes := new(byte), &struct{ set, clear, propagation, userNamespace uint64 }{set: attributeReadOnly}
	if _, _, errno := syscall.Syscall6(sysMountSetattr, tree, uintptr(unsafe.Pointer(empty)), atEmptyPath,
		uintptr(unsafe.Pointer(attributes)), unsafe.Sizeof(*attributes), 0); errno != 0 {
		return os.NewSyscallError("mount_setattr", errno)
	}
	if _, _, errno := syscall.Syscall6(sysMoveMount, tree, uintptr(unsafe.Pointer(empty)),
		atCurrentDirectory, uintptr(unsafe.Pointer(to)), moveFromEmptyPath, 0); errno != 0 {
		return os.NewSyscallError("move_mount", errno)
	}
	return nil
}
