package zfs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
)

// CheckVolmode returns zvoldev.ErrOutdated if a device does not match the volmode of its zvol, and would fail in use.
//
// `zfs create -o volmode=dev` first creates a device with the inherited volmode. The pool's zvol worker replaces it,
// possibly after the command has returned (zvol_set_volmode_impl in zvol.c). If the first device is open then, OpenZFS
// fails all its I/O, and the worker waits until it is closed. Versions before 2.2.7 keep an open device instead.
func (c *Client) CheckVolmode(ctx context.Context, device zvoldev.Info) error {
	version, err := ModuleVersion()
	if err != nil || keepsOpenDevices(version) {
		return err
	}
	mode, err := c.zfs(ctx, []string{"get", "-H", "-o", "value", "volmode", device.Dataset}, device.Dataset)
	if err != nil {
		return err
	}
	moduleDefault, err := os.ReadFile("/sys/module/zfs/parameters/zvol_volmode")
	if err == nil && device.AllowsPartitions != allowsPartitions(strings.TrimSpace(mode), strings.TrimSpace(string(moduleDefault))) {
		return zvoldev.ErrOutdated
	}
	return err
}

func keepsOpenDevices(version string) bool {
	v := make([]int, 3)
	_, err := fmt.Sscanf(version, "%d.%d.%d", &v[0], &v[1], &v[2])
	return err == nil && slices.Compare(v, []int{2, 2, 7}) < 0
}

// allowsPartitions takes the property volmode, and the module's parameter zvol_volmode. In that parameter, 2 means dev
// and 3 means none. ZFS treats any other value as full (zvol_alloc in zvol_os.c).
func allowsPartitions(mode, moduleDefault string) bool {
	return mode == "full" || mode == "geom" || mode == "default" && moduleDefault != "2" && moduleDefault != "3"
}

// deviceTimeout limits the wait for ZFS.
const deviceTimeout = 2 * time.Minute

// OpenDevice waits for the device of a new zvol with volmode=dev, and opens it. It accepts no device that CheckVolmode rejects.
func (c *Client) OpenDevice(ctx context.Context, zvol string, flag int) (f *os.File, err error) {
	waiting, cancel := context.WithTimeout(ctx, deviceTimeout)
	defer cancel()
	transient := []error{fs.ErrNotExist, unix.ENXIO, zvoldev.ErrRestartSys, zvoldev.ErrOutdated}
	pace := zvoldev.PaceAfter(zvoldev.LinkDelay)
	for range BusyBackoff.Attempts(waiting) {
		var d *zvoldev.Device
		if d, err = zvoldev.OpenHinted(zvol); err != nil {
			pace.Do(func() { d, err = zvoldev.Open(waiting, zvol) })
		}
		if err == nil {
			f, err = c.reopen(ctx, d, flag)
		}
		if !slices.ContainsFunc(transient, func(kind error) bool { return errors.Is(err, kind) }) {
			return f, err
		}
	}
	return nil, fmt.Errorf("the device of %s did not appear: %w: %s", zvol, err, zvoldev.Remedy(err))
}

// reopen closes d.
func (c *Client) reopen(ctx context.Context, d *zvoldev.Device, flag int) (*os.File, error) {
	defer d.Close() //nolint:errcheck // it was only read
	if d.AllowsPartitions {
		if err := c.CheckVolmode(ctx, d.Info); err != nil {
			return nil, err
		}
	}
	return d.Reopen(flag)
}

// RecreateDevice makes the kernel remove and recreate the device of an unused zvol. An interrupted call can
// leave the zvol without a device; calling RecreateDevice again restores the device.
func (c *Client) RecreateDevice(ctx context.Context, zvol string) error {
	for _, mode := range []string{"none", "dev"} {
		if err := c.Set(ctx, zvol, Setting{Name: "volmode", Value: mode}); err != nil {
			return err
		}
	}
	return nil
}

// isKnownZvol reports whether a dataset is a zvol whose device is easy to find. It runs no command.
func isKnownZvol(dataset string) bool {
	d, err := zvoldev.OpenHinted(dataset)
	return err == nil && d.Close() == nil
}
