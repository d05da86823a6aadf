package zvol

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/zfs/zvoldev"
)

// DeviceRestorer restores the missing device link of a zvol on this host.
type DeviceRestorer struct {
	// Users returns descriptions of the processes, mounts and mappings that use a device.
	Users func(device string) ([]string, error)
	// Recreate removes the zvol's device and creates it again.
	Recreate func(ctx context.Context, link string) error
}

// Restore recreates the zvol's device if the device is not open. If it is open, Restore only
// asks udev to create the link again, and returns an error that lists the device's users.
//
// Recreating an open device would block device creation in the whole pool. Since OpenZFS
// 2.2.7, the pool's only zvol worker waits for a device to be closed before removing it.
func (r DeviceRestorer) Restore(ctx context.Context, link string) error {
	device, err := findZvol(ctx, link)
	var users []string
	if device != "" {
		users, err = r.Users(device)
	}
	if err != nil {
		return fmt.Errorf("cannot determine whether the device is open: %w", err)
	}
	if len(users) > 0 {
		return errors.Join(fmt.Errorf("%s is in use by %s", device, strings.Join(users, ", ")),
			announce(device))
	}
	return r.Recreate(ctx, link)
}

// relink makes udev correct a link that points to another zvol. udev can miss the rename of
// an encrypted zvol. The link then stays with the zvol that had the name before.
func relink(ctx context.Context, link string) error {
	wrong, err := filepath.EvalSymlinks(link)
	if err != nil {
		return err
	}
	right, err := findZvol(ctx, link)
	if right != "" {
		err = announce(right)
	}
	return errors.Join(err, announce(wrong))
}

// announce makes udev read the name of a zvol again.
func announce(device string) error {
	return triggerUevent(filepath.Join("/sys/block", filepath.Base(device), "uevent"))
}

// findZvol returns the device node of a zvol without relying on udev, or "" if the
// zvol has no device.
func findZvol(ctx context.Context, link string) (string, error) {
	disks, err := filepath.Glob("/sys/block/zd*")
	errs := []error{err}
	for _, disk := range disks {
		if err := ctx.Err(); err != nil {
			return "", err
		}
		device := "/dev/" + filepath.Base(disk)
		fd, err := unix.Open(device, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
		// Skip a zvol that was removed or whose encryption key is not loaded. Such a zvol cannot be
		// in use.
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENXIO) || errors.Is(err, unix.EACCES) {
			continue
		}
		if err != nil {
			errs = append(errs, &fs.PathError{Op: "open", Path: device, Err: err})
			continue
		}
		name, err := zvoldev.Name(fd)
		errs = append(errs, unix.Close(fd))
		if err == nil && linkTo(name) == link {
			return device, nil
		}
	}
	return "", errors.Join(errs...)
}
