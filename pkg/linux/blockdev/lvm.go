package blockdev

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// IsLogicalVolume reports whether dir is the sysfs directory of an LVM logical volume.
func IsLogicalVolume(dir string) bool {
	uuid, err := readAttribute(dir, "dm/uuid")
	return err == nil && strings.HasPrefix(uuid, "LVM-")
}

// splitHolders returns the devices that are stacked directly on a block device, in two lists:
// LVM logical volumes and all other devices. block is a device name in /sys/class/block.
func (h Host) splitHolders(block string) (volumes, others []string, err error) {
	holders, err := h.holders(block)
	for _, holder := range holders {
		if IsLogicalVolume(filepath.Join(h.Sys, "class/block", holder)) {
			volumes = append(volumes, holder)
		} else {
			others = append(others, holder)
		}
	}
	return volumes, others, err
}

// RemoveLogicalVolumes deactivates the LVM logical volumes on a block device, starting at
// the top of the stack. No data is changed. If a logical volume is open, the function stops
// and returns an error with the name of that logical volume.
//
// Such logical volumes appear when a user sets up LVM inside a Tarn volume. udev then
// activates them on every host that sees the disk.
func (h Host) RemoveLogicalVolumes(ctx context.Context, block string) error {
	volumes, _, err := h.splitHolders(block)
	if err != nil {
		return err
	}
	for _, dm := range volumes {
		if err := h.RemoveLogicalVolumes(ctx, dm); err != nil {
			return err
		}
		name, err := os.ReadFile(filepath.Join(h.Sys, "class/block", dm, "dm/name"))
		if errors.Is(err, fs.ErrNotExist) {
			continue // An earlier recursive call removed this volume.
		}
		if err != nil {
			return err
		}
		// --retry waits a few seconds, in case udev has the volume open.
		volume := strings.TrimSpace(string(name))
		_, err = h.Runner.Run(ctx, run.Cmd{Tool: "dmsetup", Args: []string{"remove", "--retry", volume}})
		if err != nil && strings.Contains(run.Stderr(err), "Device or resource busy") {
			return fmt.Errorf("the logical volume %s (%s) on device %s is open on this host: unmount the logical volume", volume, dm, block)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ReleaseDevice deactivates the LVM logical volumes on the given device. If another kind of
// device is stacked on it, ReleaseDevice changes nothing and returns an error that
// identifies the stacked device.
func (h Host) ReleaseDevice(ctx context.Context, device string) error {
	real, err := filepath.EvalSymlinks(device)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	block := filepath.Base(real)
	_, others, err := h.splitHolders(block)
	if err != nil {
		return err
	}
	if len(others) > 0 {
		return fmt.Errorf("the stacked device %s on this host uses %s: release it by removing the stacked device", others[0], block)
	}
	return h.RemoveLogicalVolumes(ctx, block)
}
