package blockdev

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// KernelUser describes how the kernel uses the named device: for a mount, for a stacked
// device or as swap space. It returns "" if the device is unused. Multipath maps are
// ignored. If a check fails, KernelUser returns the error text, so that the caller treats
// the device as in use.
func (h Host) KernelUser(name string, mounts []mount.Info) string {
	number, err := readAttribute(filepath.Join(h.Sys, "class/block", name), "dev")
	if err != nil {
		return "" // The device was removed.
	}
	major, minor, err := ParseNumber(number)
	if err != nil {
		return "unknown device number " + number
	}
	for _, m := range mounts {
		if m.Major == int(major) && m.Minor == int(minor) {
			return "mounted at " + m.Target
		}
		// A raw block volume is a bind mount of the device node.
		if m.FSType == "devtmpfs" && m.Root == "/"+name {
			return "bound at " + m.Target
		}
	}
	// Look for a mount in another mount namespace. sysfs has an entry such as /sys/fs/ext4/sdX
	// or /sys/fs/xfs/sdX while the device is mounted in any namespace.
	if alive, _ := filepath.Glob(filepath.Join(h.Sys, "fs/*", name)); len(alive) > 0 {
		return "its filesystem is mounted in another mount namespace"
	}
	holders, err := h.holders(name)
	if err != nil {
		return err.Error()
	}
	for _, holder := range holders {
		if !h.IsMultipath(holder) {
			return "held by " + holder
		}
	}
	if swap, err := h.isSwap(name); err != nil {
		return err.Error()
	} else if swap {
		return "swap space"
	}
	return ""
}

func (h Host) isSwap(name string) (bool, error) {
	content, err := os.ReadFile(filepath.Join(h.Proc, "swaps"))
	if errors.Is(err, os.ErrNotExist) {
		return false, nil // a kernel without swap
	}
	if err != nil {
		return false, err
	}
	for line := range strings.Lines(string(content)) {
		path, _, _ := strings.Cut(line, " ")
		if real, err := filepath.EvalSymlinks(path); err == nil {
			path = real
		}
		if path == filepath.Join(h.Dev, name) {
			return true, nil
		}
	}
	return false, nil
}

// multipathUUID matches the UUID of a multipath map, or of a partition that kpartx(8)
// created on such a map.
var multipathUUID = regexp.MustCompile(`^(part[0-9]+-)?mpath-`)

// IsMultipath reports whether the device dm is a multipath map or a partition of one.
func (h Host) IsMultipath(dm string) bool {
	uuid, _ := readAttribute(filepath.Join(h.Sys, "block", dm, "dm"), "uuid")
	return multipathUUID.MatchString(uuid)
}

// LoopUser describes a loop device that is backed by one of the named devices, or returns
// "". Loop devices need a separate check, because they do not open the backing device
// exclusively and do not appear in its holders directory in sysfs.
func (h Host) LoopUser(names []string) (string, error) {
	loops, err := filepath.Glob(filepath.Join(h.Sys, "block/loop*/loop/backing_file"))
	if err != nil {
		return "", err
	}
	for _, l := range loops {
		file, err := os.ReadFile(l)
		for _, name := range names {
			if err == nil && strings.TrimSpace(string(file)) == filepath.Join(h.Dev, name) {
				return "loop device " + filepath.Base(filepath.Dir(filepath.Dir(l))), nil
			}
		}
	}
	return "", nil
}

// IsClaimed reports whether the kernel or a program has exclusive use of the block
// device at path, or of one of its partitions.
func IsClaimed(path string) bool { return errors.Is(tryClaim(path), unix.EBUSY) }

// tryClaim opens a block device exclusively and closes it again (O_EXCL in open(2)).
func tryClaim(path string) error {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_EXCL|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	return unix.Close(fd)
}
