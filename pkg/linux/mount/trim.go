package mount

import (
	"context"
	"encoding/binary"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/mount/diskio"
)

// extTrimBytes is a multiple of the size of ext4's block groups, and small enough for a short step.
const extTrimBytes = 1 << 30

// TrimPlan divides a disk into the regions that are trimmed one after the other.
type TrimPlan struct{ StepBytes, TotalBytes int64 }

// PlanTrim returns the steps in which to trim a mounted filesystem.
//
// XFS needs one step for each allocation group. Older kernels discard the whole of every free extent
// that overlaps the region (fs/xfs/xfs_discard.c), so smaller steps would discard it again and again.
func (f *Filesystems) PlanTrim(ctx context.Context, mounted Info) (TrimPlan, error) {
	deviceBytes, block, err := f.size(mounted.Source)
	if err != nil || mounted.FSType != "xfs" {
		return TrimPlan{extTrimBytes, deviceBytes}, err
	}
	sample, err := f.read(ctx, mounted.Source, uncachedMode(block), diskio.Region{Length: diskio.HeaderBytes})
	if err != nil {
		return TrimPlan{}, err
	}
	groupBytes, err := xfsGroupBytes(&sample.Header)
	return TrimPlan{groupBytes, deviceBytes}, err
}

// xfsGroupBytes returns the size of an allocation group: sb_blocksize times sb_agblocks.
func xfsGroupBytes(header *[diskio.HeaderBytes]byte) (int64, error) {
	const smallest, largest = 16 << 20, 1 << 40 // XFS_MIN_AG_BYTES and XFS_MAX_AG_BYTES
	bytes := uint64(binary.BigEndian.Uint32(header[4:])) * uint64(binary.BigEndian.Uint32(header[84:]))
	if string(header[:4]) != "XFSB" || bytes < smallest || bytes > largest {
		return 0, errSuperblock
	}
	return int64(bytes), nil
}

// Trim discards the free blocks in a region of a mounted filesystem. It returns the number of bytes
// that the kernel reports, which can include blocks that were discarded before.
func (f *Filesystems) Trim(ctx context.Context, mounted Info, offset, length int64) (int64, error) {
	args := diskio.TrimArgs(mounted.Target, mounted.Major, mounted.Minor, diskio.Region{Offset: offset, Length: length})
	out, err := f.run.Run(ctx, run.Cmd{Tool: diskio.Tool, Path: f.diskio, Args: args})
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(string(out)), 10, 64)
}
