package blockdev

import (
	"errors"
	"os"
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/unix"
)

// getUserQuotaFormat is QCMD(Q_GETFMT, USRQUOTA) of linux/quota.h.
const getUserQuotaFormat = 0x800004 << 8

// hasFilesystem reports whether a filesystem is mounted from a block device. It does not open the device.
//
// Unlike a search of the mount tables, quotactl(2) finds the superblock itself (quotactl_block in fs/quota/quota.c).
// So it also finds a filesystem in another namespace, or after a lazy unmount.
func (h Host) hasFilesystem(device string) (bool, error) {
	switch err := askForQuotas(device); {
	case errors.Is(err, unix.ENODEV), errors.Is(err, unix.ENOENT):
		return false, nil
	case errors.Is(err, unix.ENOSYS) && errors.Is(askForQuotas("/"), unix.ENOSYS): // the kernel lacks CONFIG_QUOTACTL
		dirs, err := filepath.Glob(filepath.Join(h.Sys, "fs/*", filepath.Base(device))) // ext4 and XFS have one
		return len(dirs) > 0, err
	case err == nil, errors.Is(err, unix.ESRCH), errors.Is(err, unix.EINVAL), errors.Is(err, unix.ENOSYS): // the filesystem has answered
		return true, nil
	default:
		return false, &os.PathError{Op: "quotactl", Path: device, Err: err}
	}
}

func askForQuotas(device string) error {
	path, err := unix.BytePtrFromString(device)
	if err != nil {
		return err
	}
	var format uint32
	if _, _, errno := unix.Syscall6(unix.SYS_QUOTACTL, getUserQuotaFormat, uintptr(unsafe.Pointer(path)), 0, uintptr(unsafe.Pointer(&format)), 0, 0); errno != 0 {
		return errno
	}
	return nil
}
