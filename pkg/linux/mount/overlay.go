package mount

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

const (
	// overlayPrefix is the prefix of the device-mapper devices that Overlay creates.
	overlayPrefix = "tarn-overlay-"
	// overlayUUID is the format of an overlay's device-mapper UUID. The UUID contains the major
	// and minor numbers of the underlying disk, followed by the overlay's ID. This lets Origin
	// identify the disk even after the disk and its sysfs links have disappeared.
	overlayUUID = "TARN-%d-%d-%s"
	// overlayChunkSectors is the size of an overlay's copy-on-write chunks. 64 sectors are 32
	// KiB.
	overlayChunkSectors = 64
	// maxOverlayBytes is the maximum size of the sparse file that stores an overlay's writes.
	// This is ample for a journal replay, because mkfs creates journals of at most 2 GiB.
	maxOverlayBytes = 64 << 30
)

// Overlay creates a writable view of a device and returns the path of the view. Writes go to
// an unlinked sparse file in dir and never reach the device. This lets the kernel replay the
// journal of a write-protected disk.
//
// The view is a transient device-mapper snapshot. RemoveOverlay or a reboot frees the
// snapshot and the file.
func (f *Filesystems) Overlay(ctx context.Context, id, device, dir string) (path string, err error) {
	sizeBytes, err := f.SizeBytes(device)
	if err != nil {
		return "", err
	}
	major, minor, ok := f.number(device)
	if !ok {
		return "", fmt.Errorf("%s is not a block device", device)
	}
	store, err := f.scratchDevice(ctx, dir, min(sizeBytes+mib, maxOverlayBytes))
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	table := fmt.Sprintf("0 %d snapshot %d:%d %s N %d", sizeBytes/512, major, minor, store.Name(), overlayChunkSectors)
	_, err = f.run.Run(ctx, run.Cmd{Tool: "dmsetup", Args: []string{
		"create", overlayPrefix + id, "--uuid", fmt.Sprintf(overlayUUID, major, minor, id), "--table", table,
	}})
	return "/dev/mapper/" + overlayPrefix + id, err
}

// RemoveOverlay removes the overlay with this ID, if it exists. It returns fault.Unavailable
// if the overlay is in use or cannot be removed.
func (f *Filesystems) RemoveOverlay(ctx context.Context, id string) error {
	found, err := f.hasMapping(overlayPrefix + id)
	if found {
		// Pass --retry, because udev sometimes has the device open for a moment.
		_, err = f.run.Run(ctx, run.Cmd{Tool: "dmsetup", Args: []string{"remove", "--retry", overlayPrefix + id}})
	}
	if err == nil || isContextError(err) {
		return err
	}
	return fault.New(fault.Unavailable, "cannot remove device %s: %w: stop the processes that use it and retry", overlayPrefix+id, err)
}

// hasMapping reports whether a device-mapper device has this name.
func (f *Filesystems) hasMapping(name string) (bool, error) {
	devices, err := os.ReadDir(filepath.Join(f.sys, "block"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	for _, d := range devices {
		if !strings.HasPrefix(d.Name(), "dm-") {
			continue
		}
		// The read fails if the device is being removed.
		text, err := os.ReadFile(filepath.Join(f.sys, "block", d.Name(), "dm/name"))
		if err == nil && strings.TrimSpace(string(text)) == name {
			return true, nil
		}
	}
	return false, nil
}

// Origin takes the device number of an overlay and returns the device number of the
// underlying disk. If the device is not an overlay, Origin returns its arguments unchanged.
func (f *Filesystems) Origin(major, minor int) (originMajor, originMinor int) {
	uuid, err := os.ReadFile(filepath.Join(f.sys, "dev/block", fmt.Sprintf("%d:%d", major, minor), "dm/uuid"))
	if err != nil {
		return major, minor
	}
	var id string
	if _, err := fmt.Sscanf(string(uuid), overlayUUID, &originMajor, &originMinor, &id); err != nil {
		return major, minor
	}
	return originMajor, originMinor
}
