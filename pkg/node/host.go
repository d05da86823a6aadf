package node

import (
	"context"
	"os"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/mount/kernel"
)

// Host provides the host operations that Mounter and Filesystems do not cover.
type Host interface {
	// Alive checks that the filesystem mounted at path responds. It returns when ctx ends, even
	// if the server or disk hangs.
	Alive(ctx context.Context, path string) error
	// Usage returns the usage of the filesystem mounted at path. It returns when ctx ends, even
	// if the server hangs.
	Usage(ctx context.Context, path string) (Usage, error)
	// SetReadOnly sets or clears the kernel's read-only flag of a block device. The flag applies
	// to every process that opens the device afterwards.
	SetReadOnly(ctx context.Context, device string, readOnly bool) error
	// DeviceNumber returns the major and minor number of the device node at path. The path must
	// be on a devtmpfs or tmpfs. DeviceNumber fails if the file is not a block device.
	DeviceNumber(path string) (major, minor int, err error)
	// BootID returns an ID that changes with each boot. Records store this ID next to a device
	// number, because a reboot makes the device number invalid.
	BootID() (string, error)
}

// Tools implements Host for a real node.
type Tools struct{ kernel kernel.Caller }

// NewTools returns a Tools that starts child processes with r.
func NewTools(r *run.Runner) *Tools { return &Tools{kernel.New(r)} }

// Alive implements Host.
func (t *Tools) Alive(ctx context.Context, path string) error { return t.kernel.Stat(ctx, path) }

// SetReadOnly implements Host. It cannot override write protection set by the iSCSI target.
func (t *Tools) SetReadOnly(ctx context.Context, device string, readOnly bool) error {
	if err := t.kernel.SetReadOnly(ctx, device, readOnly); err != nil {
		if ctx.Err() != nil {
			return err
		}
		return fault.New(fault.Unavailable, "cannot change the read-only flag of %s: %w", device, err)
	}
	return nil
}

// DeviceNumber implements Host. It does not open the device.
func (t *Tools) DeviceNumber(path string) (major, minor int, err error) {
	return mount.DeviceNumber(path)
}

// BootID implements Host; see random(4).
func (t *Tools) BootID() (string, error) {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", fault.New(fault.Unavailable, "cannot read the boot ID: check that /proc is mounted: %w", err)
	}
	return strings.TrimSpace(string(b)), nil
}
