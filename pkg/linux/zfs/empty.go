package zfs

import (
	"context"
	"errors"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/retry"
)

// LooksEmpty reports whether d contains no data. A filesystem is empty if its root directory
// has no entries. A zvol is empty if it was never written to. The check runs several
// commands, so use it only when a power loss might have interrupted the creation of d.
func (c *Client) LooksEmpty(ctx context.Context, d Dataset) (bool, error) {
	if d.Type() == Volume {
		blank, err := c.BlankBytes(ctx, d)
		return err == nil && d.Bytes("logicalreferenced") <= blank, err
	}
	return c.isEmptyFilesystem(ctx, d)
}

func (c *Client) isEmptyFilesystem(ctx context.Context, d Dataset) (empty bool, err error) {
	dir, mounted, err := c.MountedAt(ctx, d.Name)
	if err != nil {
		return false, err
	}
	if !mounted {
		if dir, err = mountReadOnly(ctx, d.Name); err != nil {
			return false, err
		}
		defer func() { err = errors.Join(err, unix.Unmount(dir, unix.UMOUNT_NOFOLLOW), os.Remove(dir)) }()
	}
	return isEmptyRoot(dir)
}

// isEmptyRoot reports whether the root directory of a mounted filesystem has no entries. It ignores
// the directory .zfs, which ZFS lists with snapdir=visible.
func isEmptyRoot(dir string) (bool, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false, err
	}
	hasOnlyControlDir := len(entries) == 1 && entries[0].Name() == ".zfs"
	return len(entries) == 0 || hasOnlyControlDir, nil
}

// probePrefix is the name prefix of the temporary zvol that BlankBytes creates for
// comparison. Volume names never start with a dot, so this zvol cannot have the name of a
// volume.
const probePrefix = ".untouched."

// IsProbeName reports whether a dataset is a temporary zvol that BlankBytes created. The
// argument is the last component of the dataset's name.
func IsProbeName(component string) bool { return strings.HasPrefix(component, probePrefix) }

// BlankBytes returns the value of logicalreferenced that the zvol d had before its first write. It
// measures a temporary zvol with the size and block size of d. A zvol that was written to uses at
// least one more block.
//
// A fixed threshold would not work, because an empty zvol uses 6 KiB on a pool with 512-byte
// sectors and 28 KiB on a pool with 4 KiB sectors.
func (c *Client) BlankBytes(ctx context.Context, d Dataset) (bytes int64, err error) {
	i := strings.LastIndexByte(d.Name, '/') + 1
	probe := d.Name[:i] + probePrefix + d.Name[i:]
	spec := Spec{Name: probe, Thin: true, VolumeBytes: d.Bytes("volsize"), Properties: []Setting{
		{Name: "volblocksize", Value: strconv.FormatInt(d.Bytes("volblocksize"), 10)},
		// The temporary zvol needs no block device. Even with volmode=none, a device appears for a
		// moment during creation.
		{Name: "volmode", Value: "none"},
	}}
	if root := d.EncryptionRoot(); root != "" && !strings.HasPrefix(probe, root+"/") {
		spec.Key = NewKey() // an encrypted zvol has more metadata
	}
	if err := c.Create(ctx, spec); err != nil && !errors.Is(err, ErrExists) {
		return 0, err
	}
	defer func() { err = errors.Join(err, c.destroyIdle(ctx, probe)) }()
	untouched, err := c.Get(ctx, probe)
	return untouched.Bytes("logicalreferenced"), err
}

// BusyBackoff sets the delays between retries of a command that fails with ErrBusy.
var BusyBackoff = retry.Backoff{First: 10 * time.Millisecond, Max: time.Second}

// destroyIdle destroys an unused zvol. It retries on ErrBusy, because udev may open the
// device briefly.
func (c *Client) destroyIdle(ctx context.Context, zvol string) error {
	var err error
	for range BusyBackoff.Attempts(ctx) {
		err = c.Destroy(ctx, zvol)
		if !errors.Is(err, ErrBusy) {
			return err
		}
	}
	return errors.Join(ctx.Err(), err)
}
