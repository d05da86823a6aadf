package mount

import (
	"context"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/mount/diskio"
)

// Grow expands the filesystem at mountPath until it fills its device. The result is true if
// the size changed. Grow does nothing if the filesystem already fills the device or is
// mounted read-only.
//
// A caller that has just probed the device passes the geometry from that probe. If the
// geometry is zero, Grow reads it from the device.
//
// Grow returns fault.Precondition if the device is not mounted at mountPath.
func (f *Filesystems) Grow(ctx context.Context, device, mountPath string, probed Geometry) (bool, error) {
	if err := checkDevice(device); err != nil {
		return false, err
	}
	table, err := readTable(f.table)
	if err != nil {
		return false, err
	}
	var top Info
	if mounts := MountsAt(table, mountPath); len(mounts) > 0 {
		top = mounts[len(mounts)-1]
	}
	major, minor, ok := f.number(device)
	isSameDevice := ok && top.Major == major && top.Minor == minor
	if top.Target == "" || !isSameDevice {
		return false, fault.New(fault.Precondition, "%s is not mounted at %s, so it cannot be grown", device, mountPath)
	}
	if top.ReadOnly() {
		return false, nil
	}
	before, err := f.blocks(top.Target)
	if err != nil {
		return false, fault.New(fault.Unavailable, "%w", err)
	}
	if err := f.resize(ctx, device, top, probed); err != nil {
		if ctx.Err() != nil {
			return false, fmt.Errorf("cannot grow the filesystem at %s: %w", mountPath, ctx.Err())
		}
		return false, fault.New(fault.Unavailable, "cannot grow the filesystem at %s: %w", mountPath, err)
	}
	after, err := f.blocks(top.Target)
	if err != nil {
		return false, fault.New(fault.Unavailable, "%w", err)
	}
	return after > before, nil
}

// resize runs xfs_growfs or resize2fs if the device has room for more filesystem blocks.
func (f *Filesystems) resize(ctx context.Context, device string, mounted Info, g Geometry) (err error) {
	if g == (Geometry{}) {
		g, err = f.geometry(ctx, device, mounted.FSType)
	}
	if err != nil || g.FillsDevice() {
		return err
	}
	if mounted.FSType == "xfs" {
		_, err = f.run.Run(ctx, run.Cmd{Tool: "xfs_growfs", Args: []string{"-d", mounted.Target}})
		return err
	}
	_, err = f.run.Run(ctx, run.Cmd{Tool: "resize2fs", Args: []string{device}})
	if strings.Contains(run.Stderr(err), "busy while opening") {
		// resize2fs opens the mounted device for writing, which a kernel without
		// CONFIG_BLK_DEV_WRITE_MOUNTED does not allow. Growing only requires an ioctl on the mount
		// point, so issue that ioctl without resize2fs.
		_, err = f.run.Run(ctx, run.Cmd{Tool: diskio.Tool, Path: f.diskio, Args: diskio.GrowArgs(mounted.Target, g.Possible)})
	}
	return err
}

// geometry reads the superblock of a mounted filesystem and returns the current and maximum
// size.
//
// For ext, it reads through the page cache, which has the current superblock. For XFS, it
// reads from the disk, because XFS uses a private cache. Shortly after XFS has grown, the
// disk can still have the old size. The only consequence is an unnecessary run of
// xfs_growfs.
func (f *Filesystems) geometry(ctx context.Context, device, fsType string) (Geometry, error) {
	deviceBytes, block, err := f.size(device)
	if err != nil {
		return Geometry{}, err
	}
	mode := diskio.Cached
	if fsType == "xfs" {
		mode = uncachedMode(block)
	}
	sample, err := f.read(ctx, device, mode, diskio.Region{Length: diskio.HeaderBytes})
	if err != nil {
		return Geometry{}, err
	}
	return parseGeometry(fsType, &sample.Header, deviceBytes)
}

// dataBlocks returns the block count of a mounted ext or XFS filesystem. The call cannot
// hang on an unresponsive disk, because the kernel answers statfs(2) from memory.
func dataBlocks(mountPath string) (uint64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(mountPath, &st); err != nil {
		return 0, &os.PathError{Op: "statfs", Path: mountPath, Err: err}
	}
	return st.Blocks, nil
}
