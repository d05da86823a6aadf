package zvol

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
)

// Device is the open device of a zvol, in a form that tests can fake.
type Device struct {
	// Path refers to this device for as long as it is open. Give the kernel this path, and never the link.
	Path         string
	Major, Minor uint32
	SizeBytes    int64
	Zvol         zvoldev.Info
	// Handle keeps the device open. It may be nil.
	Handle io.Closer
	// RepairLink is that of zvoldev.Device. It may be nil.
	RepairLink func() error
}

// Close closes the device.
func (d Device) Close() error {
	if d.Handle == nil {
		return nil
	}
	return d.Handle.Close()
}

// HostDevice calls zvoldev.OpenHinted for the zvol that an export's source names. Opening a zvol is slow
// unless it is already open, so the returned handle speeds up later opens.
func HostDevice(source string) (Device, error) { return openSource(source, zvoldev.OpenHinted) }

func searchHost(ctx context.Context, source string) (Device, error) {
	return openSource(source, func(dataset string) (*zvoldev.Device, error) { return zvoldev.Open(ctx, dataset) })
}

func openSource(source string, open func(dataset string) (*zvoldev.Device, error)) (Device, error) {
	dataset, isZvol := zvoldev.DatasetOf(source)
	if !isZvol {
		return Device{}, fmt.Errorf("%s is not a zvol", source)
	}
	d, err := open(dataset)
	if err != nil {
		return Device{}, fmt.Errorf("cannot open %s: %w", dataset, err)
	}
	return Device{Path: d.Path, Major: d.Major, Minor: d.Minor, SizeBytes: d.SizeBytes, Zvol: d.Info, Handle: d, RepairLink: d.RepairLink}, nil
}

// SourceAt returns the export's source for the zvol with the number MAJOR:MINOR. It does no I/O if the zvol is open.
func SourceAt(ctx context.Context, number string) (string, error) {
	var major, minor uint32
	if _, err := fmt.Sscanf(number, "%d:%d", &major, &minor); err != nil {
		return "", fmt.Errorf("cannot parse the device number %q: %w", number, err)
	}
	dataset, err := zvoldev.DatasetAt(ctx, major, minor)
	if err != nil {
		return "", err
	}
	return zvoldev.Link(dataset), nil
}

// udevQueue exists while udev has pending events. `udevadm settle` checks the same file
// (udev_queue_get_queue_is_empty in systemd's libudev).
const udevQueue = "/run/udev/queue"

func isHostUdevIdle() bool {
	_, err := os.Lstat(udevQueue)
	return err != nil
}
