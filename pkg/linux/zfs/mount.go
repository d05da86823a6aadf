package zfs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/failpoint"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// serverMountFlags disable setuid files and device nodes, because clients could use such
// files to gain privileges on the storage host. Explicit flags are needed, because mount(2)
// ignores the dataset's setuid, devices and atime properties.
const serverMountFlags = unix.MS_NOSUID | unix.MS_NODEV

// MountedAt returns the mount point of a filesystem, or false if it is not mounted.
func (c *Client) MountedAt(ctx context.Context, dataset string) (string, bool, error) {
	// Searching by name works even if the dataset was renamed while mounted, because the mount
	// table always shows the current name (zpl_show_devname).
	m, found, err := mount.Find(func(m mount.Info) bool { return isDatasetRoot(m) && m.Source == dataset })
	if !found || likeness(m.Target, dataset) == maxLikeness {
		return m.Target, found, err
	}
	dirs, err := c.Mounts(ctx)
	return dirs[dataset], dirs[dataset] != "", err
}

const maxLikeness = 2

// likeness counts how many of its last components a mount point shares with its dataset. That distinguishes the
// host's own mount from those of local pods. Their order does not, because a new container lists them by their parents.
func likeness(dir, dataset string) (count int) {
	for ; count < maxLikeness && filepath.Base(dir) == filepath.Base(dataset); count++ {
		dir, dataset = filepath.Dir(dir), filepath.Dir(dataset)
	}
	return count
}

// isDatasetRoot reports whether m mounts a whole ZFS filesystem, not a subdirectory.
func isDatasetRoot(m mount.Info) bool { return m.FSType == "zfs" && m.Root == "/" }

// Mount mounts a filesystem at dir. It calls mount(2) directly, because `zfs mount` would run
// exportfs. The directory is created if necessary and must be empty. atime is the value of the
// dataset's atime property.
//
// Mount returns ErrNoKey if the encryption key is not loaded. It returns unix.EBUSY if the
// dataset is already mounted anywhere, although the kernel would allow a second mount.
func (c *Client) Mount(ctx context.Context, dataset, dir string, atime bool) error {
	if at, mounted, err := c.MountedAt(ctx, dataset); err != nil {
		return err
	} else if mounted {
		return &os.PathError{Op: "mount " + dataset + " (mounted at " + at + ") at", Path: dir, Err: unix.EBUSY}
	}
	return c.MountNew(ctx, dataset, dir, atime)
}

// MountNew mounts a filesystem that is not mounted anywhere else, such as a new one. Unlike Mount,
// it does not read the mount table, which is slow on a host with thousands of volumes. The kernel
// refuses a second mount at dir itself (do_add_mount in fs/namespace.c).
func (c *Client) MountNew(ctx context.Context, dataset, dir string, atime bool) error {
	if err := failpoint.Do(ctx, failpoint.File, "mkdir", func() error { return os.MkdirAll(dir, 0o755) }); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	if len(entries) > 0 {
		return fmt.Errorf("cannot mount %s: directory %s is not empty", dataset, dir)
	}
	flags := uintptr(serverMountFlags)
	if !atime {
		flags |= unix.MS_NOATIME
	}
	return mountDataset(ctx, dataset, dir, flags)
}

// MountAndShare mounts and shares a filesystem by its properties, as a boot would. It is for the datasets of other tools.
func (c *Client) MountAndShare(ctx context.Context, dataset string) error {
	d, err := c.Get(ctx, dataset)
	if mounted, _ := d.Value("mounted"); err == nil && mounted != "yes" {
		_, err = c.zfs(ctx, []string{"mount", dataset}, dataset)
	}
	overNFS, _ := d.Value("sharenfs")
	overSMB, _ := d.Value("sharesmb")
	if isShared := overNFS != "off" || overSMB != "off"; err != nil || !isShared {
		return err
	}
	if _, err = c.zfs(ctx, []string{"share", dataset}, dataset); strings.Contains(run.Stderr(err), "already shared") {
		return nil
	}
	return err
}

// mountReadOnly mounts a filesystem at a new temporary directory, and returns the directory.
func mountReadOnly(ctx context.Context, dataset string) (string, error) {
	dir, err := os.MkdirTemp("", "tarn-look-")
	if err != nil {
		return "", err
	}
	if err := mountDataset(ctx, dataset, dir, serverMountFlags|unix.MS_RDONLY); err != nil {
		return "", errors.Join(err, os.Remove(dir))
	}
	return dir, nil
}

func mountDataset(ctx context.Context, dataset, dir string, flags uintptr) error {
	options := "zfsutil"
	if flags&unix.MS_RDONLY != 0 {
		// With MS_RDONLY alone, zfs_domount still opens the dataset for writing.
		options += ",ro"
	}
	err := failpoint.Do(ctx, failpoint.Mount, "mount", func() error { return unix.Mount(dataset, dir, "zfs", flags, options) })
	if err == nil {
		return nil
	}
	var cause error
	switch {
	case errors.Is(err, unix.EACCES): // zfs_domount returns this for a missing key
		cause = ErrNoKey
	case errors.Is(err, unix.ENOENT):
		cause = ErrNotExist
	}
	err = &os.PathError{Op: "mount " + dataset + " at", Path: dir, Err: err}
	if cause == nil {
		return err
	}
	return &causeError{cause: cause, err: err}
}

// Remount updates the mount at dir so that it has the flags that Mount would set.
//
// Call Remount after `zfs set atime=on`. That command remounts without passing an atime
// flag, so the kernel leaves atime off (do_remount in fs/namespace.c). `zfs set atime=off`
// does not have this problem.
func (c *Client) Remount(ctx context.Context, dir string, atime bool) error {
	flags := uintptr(unix.MS_REMOUNT | unix.MS_BIND | serverMountFlags | unix.MS_RELATIME)
	if !atime {
		flags = flags&^unix.MS_RELATIME | unix.MS_NOATIME
	}
	if err := failpoint.Do(ctx, failpoint.Mount, "remount", func() error { return unix.Mount("", dir, "", flags, "") }); err != nil {
		return &os.PathError{Op: "remount", Path: dir, Err: err}
	}
	return nil
}

// Unmount unmounts a filesystem with umount(2) and removes the empty mount point. It returns
// ErrBusy if the filesystem is in use.
func (c *Client) Unmount(ctx context.Context, dir string) error {
	if err := despiteAutomounts(ctx, isBelow(dir), func() error { return unmount(ctx, dir) }); err != nil {
		return err
	}
	// Remove the directory only if it is empty. Files hidden under the mount do not belong to
	// the driver.
	err := failpoint.Do(ctx, failpoint.File, "rmdir", func() error { return os.Remove(filepath.Clean(dir)) })
	if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, unix.ENOTEMPTY) {
		return err
	}
	return nil
}

func unmount(ctx context.Context, dir string) error {
	err := failpoint.Do(ctx, failpoint.Mount, "unmount", func() error { return unix.Unmount(dir, unix.UMOUNT_NOFOLLOW) })
	if err == nil {
		return nil
	}
	err = &os.PathError{Op: "unmount", Path: dir, Err: err}
	if errors.Is(err, unix.EBUSY) {
		return &causeError{cause: ErrBusy, err: err}
	}
	return err
}

// Root is the owner and mode of a filesystem's root directory.
type Root struct{ UID, GID, Mode uint32 }

// freshRoot is the owner and mode of a new ZFS root directory.
var freshRoot = Root{Mode: 0o755}

// SetRoot sets the owner and mode of a mounted filesystem's root directory. It does nothing
// if the directory contains files or if a user has changed the owner or mode. An interrupted
// call can be retried.
func (c *Client) SetRoot(ctx context.Context, dir string, r Root) error {
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return &os.PathError{Op: "stat", Path: dir, Err: err}
	}
	have := Root{UID: st.Uid, GID: st.Gid, Mode: st.Mode & 0o7777}
	if have == r && r != freshRoot {
		return atomicfile.SyncDir(dir) // an earlier call may have ended before this step
	}
	if have == r || !isPartlyApplied(have, r) {
		return nil
	}
	if empty, err := isEmptyRoot(dir); !empty {
		return err
	}
	if err := failpoint.Do(ctx, failpoint.File, "chown", func() error { return os.Chown(dir, int(r.UID), int(r.GID)) }); err != nil {
		return err
	}
	if err := failpoint.Do(ctx, failpoint.File, "chmod", func() error { return unix.Chmod(dir, r.Mode) }); err != nil {
		return err
	}
	// Unlike zfs(8), these system calls do not wait for the disk. A power loss could undo them.
	return atomicfile.SyncDir(dir)
}

// isPartlyApplied reports whether a root directory looks as if SetRoot has not finished.
// That is the case if the directory is still as ZFS created it, or if only the chown has
// been applied.
func isPartlyApplied(have, want Root) bool {
	return have == freshRoot || have == Root{UID: want.UID, GID: want.GID, Mode: freshRoot.Mode}
}
