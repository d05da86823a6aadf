package mount

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/mount/diskio"
)

// Content describes the data on a device.
type Content struct {
	// FSType is the filesystem type, or "" if the device has no filesystem.
	FSType string
	// Blank is true if blkid finds no signature and every sampled region of the device contains
	// only zeros. The samples include the first and the last MiB.
	Blank bool
	// Zeroed is true if the whole device contains only zeros. Probe never sets it, because samples cannot
	// prove that. A caller that has proof sets it for Format.
	Zeroed bool
	// Description is a phrase for use in messages, such as "a filesystem of type ext4" or
	// "unknown data".
	Description string
	// Geometry is the size of an ext or XFS filesystem. It is zero for other content.
	Geometry Geometry
	// Mark is the serial that Mark has written to the device, or "". It is also empty beside a signature that is not a filesystem's.
	Mark string
}

const mib = 1 << 20

// xfsInProgress is the offset of the sb_inprogress flag in the first XFS superblock
// (xfs_format.h, struct xfs_dsb). The flag is set until mkfs.xfs finishes, so it reveals an
// interrupted format. The kernel refuses to mount the filesystem while the flag is set.
const xfsInProgress = 126

// Probe identifies the content of a device. It runs blkid and also reads samples from the
// device. The samples are needed because blkid exits with status 2 for both blank and
// unreadable disks. If blkid finds a filesystem, the device's header is the only sample. Probe
// returns fault.Unavailable if any read fails.
//
// The reads bypass the page cache, so cached data cannot hide a failed disk. They run in a
// child process, so a hung disk does not prevent cancellation through ctx.
func (f *Filesystems) Probe(ctx context.Context, device string) (Content, error) {
	if err := checkDevice(device); err != nil {
		return Content{}, err
	}
	sizeBytes, block, err := f.size(device)
	if err != nil {
		return Content{}, err
	}
	mode, regions := uncachedMode(block), probeRegions(sizeBytes)
	header := diskio.Region{Length: min(sizeBytes, diskio.HeaderBytes)}
	sample, onlyHeader, err := f.peek(ctx, device, mode, header, regions)
	if err != nil {
		return Content{}, err
	}
	c, err := f.blkid(ctx, device)
	if err != nil {
		return Content{}, err
	}
	c = c.withSample(sample, sizeBytes)
	if c.FSType == "" && onlyHeader {
		// A read error may have hidden a filesystem from blkid, and the caller might format the device.
		if _, err := f.read(ctx, device, mode, regions...); err != nil {
			return Content{}, err
		}
	}
	return c, nil
}

// withSample combines the result of blkid with a sample of the device.
func (c Content) withSample(sample *diskio.Sample, sizeBytes int64) Content {
	switch {
	case c.FSType == "xfs" && sample.Header[xfsInProgress] != 0:
		c = Content{Description: "an xfs filesystem whose mkfs was interrupted"}
	case c.FSType != "":
		// If the superblock cannot be parsed, the geometry stays zero. This is not an error: Check
		// may repair the superblock, and Grow reads it again when the geometry is zero.
		if g, err := parseGeometry(c.FSType, &sample.Header, sizeBytes); err == nil {
			c.Geometry = g
		}
	case c.Description != "":
		return c // no mkfs writes a partition table or another signature, so a mark beside one is outdated
	case !sample.NonZero:
		c = Content{Blank: true, Description: "nothing"}
	default:
		c.Description = "unknown data"
	}
	c.Mark = sample.Mark
	return c
}

// residueRegions returns regions of the device that still contain data after a filesystem's
// header has been zeroed. Probe reads these regions so that it does not mistake a damaged
// filesystem for a blank disk.
func residueRegions(sizeBytes int64) []diskio.Region {
	// extBackup is the offset of the first backup superblock in an ext filesystem with 4 KiB
	// blocks.
	const extBackup = 128 * mib
	if sizeBytes < 2*extBackup {
		// A small ext filesystem does not always have a backup superblock. Read the start of the
		// device instead, where the journal and the first files are stored.
		return []diskio.Region{{Offset: mib, Length: min(sizeBytes, 10*mib) - mib}}
	}
	// The first region covers the backup superblock of ext. The other region covers the start of
	// the second XFS allocation group, about a quarter of the way into the disk.
	return []diskio.Region{{Offset: extBackup, Length: mib / 16}, {Offset: sizeBytes / 4 / mib * mib, Length: mib + mib/16}}
}

// probeRegions returns the regions that Probe reads: the first MiB, a sample at each
// quarter, the residueRegions and the last MiB.
func probeRegions(sizeBytes int64) []diskio.Region {
	if sizeBytes <= 2*mib {
		return []diskio.Region{{Length: sizeBytes}}
	}
	list := []diskio.Region{{Length: mib}}
	for q := int64(1); q < 4; q++ {
		if at := sizeBytes / 4 * q / mib * mib; at > list[len(list)-1].Offset && at+mib <= sizeBytes-mib {
			list = append(list, diskio.Region{Offset: at, Length: mib / 16})
		}
	}
	list = append(list, residueRegions(sizeBytes)...)
	return append(list, diskio.Region{Offset: sizeBytes - mib, Length: mib})
}

// uncachedMode returns Direct for a block device, so that reads bypass the page cache. It
// returns Cached for a regular file.
func uncachedMode(block bool) diskio.Mode {
	if block {
		return diskio.Direct
	}
	return diskio.Cached
}

// SizeBytes returns the size of a device as reported by the kernel. It does not open the
// device, so the call cannot hang on an unresponsive disk. It returns fault.Unavailable if
// the device is gone.
func (f *Filesystems) SizeBytes(device string) (int64, error) {
	if err := checkDevice(device); err != nil {
		return 0, err
	}
	sizeBytes, _, err := f.size(device)
	return sizeBytes, err
}

// size returns the size of a block device or regular file without opening it. block is true
// for a block device.
func (f *Filesystems) size(device string) (sizeBytes int64, block bool, err error) {
	var st unix.Stat_t
	if err := unix.Stat(device, &st); err != nil {
		return 0, false, fault.New(fault.Unavailable, "%w", &os.PathError{Op: "stat", Path: device, Err: err})
	}
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFREG:
		sizeBytes = st.Size
	case unix.S_IFBLK:
		block = true
		// sysfs counts in units of 512 bytes regardless of the sector size (kernel, block/genhd.c).
		name := filepath.Join(f.sys, "dev/block", fmt.Sprintf("%d:%d", unix.Major(st.Rdev), unix.Minor(st.Rdev)), "size")
		text, err := os.ReadFile(name)
		if err != nil {
			return 0, false, fault.New(fault.Unavailable, "cannot read the size of %s: %w", device, err)
		}
		sectors, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
		if err != nil {
			return 0, false, fault.New(fault.Unavailable, "cannot read the size of %s: %s: %w", device, name, err)
		}
		sizeBytes = sectors * 512
	default:
		return 0, false, fault.New(fault.Precondition, "%s is not a block device", device)
	}
	if sizeBytes == 0 {
		return 0, false, fault.New(fault.Unavailable, "%s has size zero: the disk is gone or not ready", device)
	}
	return sizeBytes, block, nil
}

// blkid searches the device for signatures. blkid(8) exits with 2 if it finds nothing or
// cannot read the device, and with 8 if signatures conflict.
func (f *Filesystems) blkid(ctx context.Context, device string) (Content, error) {
	out, err := f.run.Run(ctx, run.Cmd{Tool: "blkid", Args: []string{"-p", "-o", "export", device}})
	switch {
	case err == nil:
	case isContextError(err):
		return Content{}, err
	case run.ExitCode(err) == 2:
		return Content{}, nil
	case run.ExitCode(err) == 8:
		return Content{Description: "several conflicting signatures"}, nil
	default:
		return Content{}, fault.New(fault.Unavailable, "cannot probe %s: %w", device, err)
	}
	return parseBlkid(string(out)), nil
}

// parseBlkid reads blkid's KEY=value lines.
func parseBlkid(export string) Content {
	values := map[string]string{}
	for line := range strings.Lines(export) {
		if k, v, ok := strings.Cut(strings.TrimSuffix(line, "\n"), "="); ok {
			values[k] = v
		}
	}
	kind, usage, table := values["TYPE"], values["USAGE"], values["PTTYPE"]
	switch {
	case kind != "" && usage == "filesystem":
		return Content{FSType: kind, Description: "a filesystem of type " + kind}
	case kind != "":
		return Content{Description: "a signature of type " + kind}
	case table != "":
		return Content{Description: "a partition table of type " + table}
	default:
		return Content{Description: "a signature of unknown type"}
	}
}
