package zfs

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// snapshotDir is the directory of a filesystem in which ZFS mounts a snapshot at the first access.
const snapshotDir = "/.zfs/snapshot"

// despiteAutomounts runs call. If that fails with ErrBusy, it unmounts the unused automatic mounts that match, and runs
// call again.
//
// ZFS normally does that itself. But after an access from a container, it mounts the snapshot on the host, fails to
// find that mount, and so never unmounts it (zfsctl_snapshot_mount in zfs_ctldir.c, https://github.com/openzfs/zfs/issues/9479).
func despiteAutomounts(ctx context.Context, matches func(mount.Info) bool, call func() error) error {
	busy := call()
	if !errors.Is(busy, ErrBusy) {
		return busy
	}
	if hasUnmounted, err := unmountAutomounts(ctx, matches); err != nil {
		return errors.Join(busy, err)
	} else if !hasUnmounted {
		return busy
	}
	return call()
}

// unmountAutomounts skips the mounts that are in use.
func unmountAutomounts(ctx context.Context, matches func(mount.Info) bool) (hasUnmounted bool, _ error) {
	table, err := mount.Table()
	if err != nil {
		return false, err
	}
	for _, m := range table {
		if !isAutomount(m) || !matches(m) {
			continue
		}
		err := unmount(ctx, m.Target)
		isGone := errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) // it was the copy of another mount
		if err != nil && !isGone && !errors.Is(err, ErrBusy) {
			return false, err
		}
		hasUnmounted = hasUnmounted || err == nil
	}
	return hasUnmounted, nil
}

// isAutomount is false for a snapshot that an administrator or a backup has mounted elsewhere.
func isAutomount(m mount.Info) bool {
	return m.FSType == "zfs" && strings.Contains(m.Source, "@") && strings.HasSuffix(filepath.Dir(m.Target), snapshotDir)
}

// ofSnapshots matches the mounts of the named snapshots.
func ofSnapshots(names ...string) func(mount.Info) bool {
	return func(m mount.Info) bool { return slices.Contains(names, m.Source) }
}

// isBelow matches the snapshots of the filesystem that is mounted at dir.
func isBelow(dir string) func(mount.Info) bool {
	return func(m mount.Info) bool { return filepath.Dir(m.Target) == filepath.Join(dir, snapshotDir) }
}
