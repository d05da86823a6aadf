package blockdev

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
)

// users describes the users of a zvol's device, such as /dev/zd16. The result is empty if the device is unused.
func (h Host) users(ctx context.Context, real, dataset string) ([]string, error) {
	isDevice := func(path string) bool {
		if named, isLink := zvoldev.DatasetOf(path); isLink {
			return named == dataset
		}
		resolved, err := filepath.EvalSymlinks(path)
		return err == nil && resolved == real
	}
	backstores, backstoreErr := h.targetUsers(isDevice, "the iSCSI backstore ", "target/core/*/*", "udev_path")
	subsystems, err := h.targetUsers(isDevice, "the NVMe subsystem ", "nvmet/subsystems/*", "namespaces/*/device_path")
	if err := errors.Join(backstoreErr, err); err != nil {
		return nil, err
	}
	mappings, err := filepath.Glob(filepath.Join(h.Sys, "block", filepath.Base(real), "holders", "*"))
	if err != nil {
		return nil, err
	}
	users := slices.Concat(backstores, subsystems)
	for _, m := range mappings {
		users = append(users, "device "+filepath.Base(m))
	}
	mounts, err := h.mountUsers(real)
	if err != nil {
		return nil, err
	}
	users = append(users, mounts...)
	if len(users) > 0 {
		return users, nil
	}
	process, err := h.openerOf(ctx, real)
	if process != "" {
		return []string{process}, nil
	}
	if err != nil {
		return nil, err
	}
	// As a last check, try an exclusive open. It fails with EBUSY if something else has
	// exclusive use of the device or of a partition on it.
	err = tryClaim(real)
	if errors.Is(err, unix.EBUSY) {
		return []string{"an unknown user of the device or one of its partitions (see `lsblk " + real + "`)"}, nil
	}
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: real, Err: err}
	}
	return nil, nil
}

// targetUsers describes the items of configfs that have an attribute with the device's path.
func (h Host) targetUsers(isDevice func(path string) bool, kind, items, attribute string) ([]string, error) {
	files, err := filepath.Glob(filepath.Join(h.Sys, "kernel/config", items, attribute))
	if err != nil {
		return nil, err
	}
	var users []string
	for _, file := range files {
		raw, err := os.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) {
			continue // The item was removed.
		}
		if err != nil {
			return nil, err
		}
		if isDevice(strings.TrimSpace(string(raw))) {
			item := filepath.Join(file, strings.Repeat("../", 1+strings.Count(attribute, "/")))
			users = append(users, kind+filepath.Base(item))
		}
	}
	return users, nil
}

// mountUsers describes the mounts of the device.
func (h Host) mountUsers(real string) (users []string, err error) {
	var st unix.Stat_t
	if err := unix.Stat(real, &st); err != nil {
		return nil, &os.PathError{Op: "stat", Path: real, Err: err}
	}
	table, err := mount.TableOf(filepath.Join(h.Proc, "self"))
	if err != nil {
		return nil, err
	}
	for _, m := range table {
		if unix.Mkdev(uint32(m.Major), uint32(m.Minor)) == st.Rdev {
			// Escape white space in the mount point, so that the message stays on one line.
			target := mount.Escape(m.Target, func(c byte) bool { return strings.IndexByte(" \t\n\\", c) >= 0 })
			users = append(users, "a mount at "+target)
		}
	}
	return users, nil
}
