package mount

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

// RequireMkfs returns fault.Unavailable if the node lacks the mkfs of a filesystem type.
func (*Filesystems) RequireMkfs(fsType string) error {
	if tool := "mkfs." + fsType; !isInstalled(tool) {
		return fault.New(fault.Unavailable, "cannot format the disk: %w", run.MissingError(tool))
	}
	return nil
}

// Format creates an ext4, ext3 or xfs filesystem on the whole device.
//
// The caller passes the content that Probe has just found on the device. Format refuses any
// content that is not blank, because a non-interactive mke2fs overwrites data without asking.
// To redo an interrupted format, set overwrite, which skips this check. mkfs always rejects a
// device that is in use.
//
// Format returns fault.Precondition if the device is not blank, fault.Unavailable if mkfs
// fails, and fault.Invalid for an unsupported type.
func (f *Filesystems) Format(ctx context.Context, device, fsType string, probed Content, overwrite bool) error {
	if !slices.Contains([]string{"ext4", "ext3", "xfs"}, fsType) {
		return fault.New(fault.Invalid, "filesystem %q is not supported: use ext4, ext3 or xfs", fsType)
	}
	if err := checkDevice(device); err != nil {
		return err
	}
	if !overwrite && !probed.Blank {
		return fault.New(fault.Precondition, "device %s contains %s; refusing to format it", device, cmp.Or(probed.Description, "unknown data"))
	}
	shape, err := f.shape(device)
	if err != nil {
		return err
	}
	plan := mkfsPlan{fsType: fsType, shape: shape, overwrite: overwrite}
	plan.lazyJournal = fsType == "ext4" && !overwrite
	plan.prezeroed = plan.lazyJournal && probed.Zeroed && !f.lacksPrezeroed.Load()
	if plan.features, err = f.featureArgs(ctx, fsType); err == nil {
		err = f.mkfs(ctx, device, plan)
	}
	if err == nil || isContextError(err) {
		return err
	}
	return fault.New(fault.Unavailable, "cannot format %s: %w", device, err)
}

// unknownExtOption is the message of an mke2fs before 1.47 for assume_storage_prezeroed (misc/mke2fs.c,
// parse_extended_opts). It then exits without writing to the device.
const unknownExtOption = "Bad option(s) specified"

// mkfs retries without the parts of the plan that an old mke2fs rejects.
func (f *Filesystems) mkfs(ctx context.Context, device string, plan mkfsPlan) error {
	_, err := f.run.Run(ctx, run.Cmd{Tool: "mkfs." + plan.fsType, Args: append(plan.args(), "--", device)})
	switch stderr := run.Stderr(err); {
	case plan.prezeroed && strings.Contains(stderr, unknownExtOption):
		plan.prezeroed = false
		f.lacksPrezeroed.Store(true)
	case plan.features != nil && strings.Contains(stderr, unknownExtFeature):
		// Every supported node can use the default features of such an mke2fs. They lack journal
		// checksums, so the journal must be zeroed.
		plan.features, plan.lazyJournal, plan.prezeroed = nil, false, false
	default:
		return err
	}
	return f.mkfs(ctx, device, plan)
}

// mkfsPlan holds the choices for one run of mkfs. Discard is always disabled, because a new zvol is
// already empty and discarding over the network is slow.
type mkfsPlan struct {
	fsType   string
	shape    diskShape
	features []string
	// overwrite replaces the result of an interrupted mkfs.
	overwrite bool
	// lazyJournal skips zeroing the journal, which saves up to 1 GiB of writes. It is meant for a
	// blank disk, but Probe reads only samples. The filesystem must therefore have metadata_csum.
	// Its journal checksums include the filesystem's UUID, so recovery never replays the blocks of a
	// previous journal. Recovery skips these blocks if they are older than the last valid commit, and
	// fails otherwise. It compares whole seconds (do_one_pass in fs/jbd2/recovery.c).
	lazyJournal bool
	// prezeroed marks the inode tables as zeroed. Otherwise the kernel zeroes 1/64 of the disk after the first
	// mount. It is not used for ext3, where e2fsck has no checksums that would expose a stale inode.
	prezeroed bool
}

func (p mkfsPlan) args() []string {
	if p.fsType == "xfs" {
		return append(p.xfsArgs(), p.features...)
	}
	return append(p.extArgs(), p.features...)
}

// extArgs returns the arguments of mke2fs.
//
// No blocks are reserved for root, because a volume is not a system disk. The block size is
// always 4 KiB. With the default of 1 KiB for small filesystems, each zvol block would be
// rewritten many times.
func (p mkfsPlan) extArgs() []string {
	extended := "nodiscard"
	if p.lazyJournal {
		extended += ",lazy_journal_init"
	}
	if p.prezeroed {
		extended += ",assume_storage_prezeroed"
	}
	if p.shape.looksStriped {
		extended += ",stride=0,stripe_width=0"
	}
	args := []string{"-q", "-m", "0", "-b", "4096", "-E", extended}
	if p.prezeroed && p.shape.sizeBytes > 128<<30 {
		// Most remaining writes are the bitmaps of the flexible groups, each in its own block of the zvol.
		// By default, such a group has only 16 block groups, or 2 GiB.
		args = append(args, "-G", "64")
	}
	return args
}

func (p mkfsPlan) xfsArgs() []string {
	args := []string{"-q", "-K"}
	if p.overwrite {
		args = append(args, "-f")
	}
	if p.shape.looksStriped {
		args = append(args, "-d", "noalign")
	}
	if logMiB := xfsLogMiB(p.shape.sizeBytes); logMiB > 0 {
		args = append(args, "-l", fmt.Sprintf("size=%dm", logMiB))
	}
	return args
}

// xfsLogMiB returns the size of the log, or 0 for the default.
//
// mkfs.xfs always zeroes the log, and sync=always stores those zeros in the intent log. The default is 1/2048
// of the disk, between 64 MiB and almost 2 GiB (calculate_log_size in mkfs/xfs_mkfs.c). Tarn uses a quarter of
// that share within the same limits, because a much smaller log would slow down a large, busy filesystem.
func xfsLogMiB(diskBytes int64) int64 {
	const leastMiB, mostMiB = 64, 2038
	usual := diskBytes / 2048 / mib
	if reduced := max(usual/4, leastMiB); reduced < min(usual, mostMiB) {
		return reduced
	}
	return 0
}
