package mount

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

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
	args, ok := mkfsArgs(fsType, overwrite)
	if !ok {
		return fault.New(fault.Invalid, "filesystem %q is not supported: use ext4, ext3 or xfs", fsType)
	}
	if err := checkDevice(device); err != nil {
		return err
	}
	if !overwrite && !probed.Blank {
		return fault.New(fault.Precondition, "device %s contains %s; refusing to format it", device, cmp.Or(probed.Description, "unknown data"))
	}
	err := f.mkfs(ctx, device, fsType, args)
	if err == nil || isContextError(err) {
		return err
	}
	return fault.New(fault.Unavailable, "cannot format %s: %w", device, err)
}

// mkfs creates the filesystem with the feature set from featureArgs.
func (f *Filesystems) mkfs(ctx context.Context, device, fsType string, args []string) error {
	features, err := f.featureArgs(ctx, fsType)
	if err != nil {
		return err
	}
	tool, operand := "mkfs."+fsType, []string{"--", device}
	_, err = f.run.Run(ctx, run.Cmd{Tool: tool, Args: slices.Concat(args, features, operand)})
	if strings.Contains(run.Stderr(err), unknownExtFeature) {
		// This mke2fs is so old that it does not know all the requested features. Retry with its
		// default features, which every supported node can use. They lack journal checksums, so the
		// journal must be zeroed.
		_, err = f.run.Run(ctx, run.Cmd{Tool: tool, Args: slices.Concat(extArgs(false), operand)})
	}
	return err
}

// mkfsArgs returns the mkfs arguments for a zvol, or false for an unsupported filesystem
// type.
//
// Discard is disabled, because a new zvol is already empty and discarding over the network
// is slow.
//
// For XFS, -f is passed only to overwrite the result of an interrupted mkfs.
func mkfsArgs(fsType string, overwrite bool) ([]string, bool) {
	switch fsType {
	case "ext4", "ext3":
		return extArgs(fsType == "ext4" && !overwrite), true
	case "xfs":
		args := []string{"-q", "-K"}
		if overwrite {
			args = append(args, "-f")
		}
		return args, true
	}
	return nil, false
}

// extArgs returns the arguments of mke2fs.
//
// No blocks are reserved for root, because a volume is not a system disk. The block size is
// always 4 KiB. With the default of 1 KiB for small filesystems, each zvol block would be
// rewritten many times.
//
// lazyJournal skips zeroing the journal, which saves up to 1 GiB of writes. It is meant for a
// blank disk, but Probe reads only samples. The filesystem must therefore have metadata_csum.
// Its journal checksums include the filesystem's UUID, so recovery never replays the blocks of a
// previous journal. Recovery skips these blocks if they are older than the last valid commit, and
// fails otherwise. It compares whole seconds (do_one_pass in fs/jbd2/recovery.c).
func extArgs(lazyJournal bool) []string {
	extended := "nodiscard"
	if lazyJournal {
		extended += ",lazy_journal_init"
	}
	return []string{"-q", "-m", "0", "-b", "4096", "-E", extended}
}
