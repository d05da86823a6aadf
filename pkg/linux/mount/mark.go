package mount

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/mount/diskio"
)

// Mark records on a device that mkfs is about to begin, so that any node can tell its remains from a damaged filesystem.
// The serial keeps a copy of the mark from counting on another disk. Call Unmark before anything else writes to the device.
func (f *Filesystems) Mark(ctx context.Context, device, serial string) error {
	return f.changeMark(ctx, "write", device, serial, diskio.MarkArgs)
}

// Unmark removes the mark with this serial. It writes nothing if the device lacks that mark.
func (f *Filesystems) Unmark(ctx context.Context, device, serial string) error {
	return f.changeMark(ctx, "remove", device, serial, diskio.UnmarkArgs)
}

func (f *Filesystems) changeMark(ctx context.Context, verb, device, serial string, args func(string, diskio.Mode, string) []string) error {
	if err := checkDevice(device); err != nil {
		return err
	}
	_, block, err := f.size(device)
	if err != nil {
		return err
	}
	_, err = f.run.Run(ctx, run.Cmd{Tool: diskio.Tool, Path: f.diskio, Args: args(device, uncachedMode(block), serial)})
	if err == nil || isContextError(err) {
		return err
	}
	return fault.New(fault.Unavailable, "cannot %s the mark of an unfinished mkfs on %s: %w", verb, device, err)
}
