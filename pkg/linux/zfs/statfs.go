package zfs

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// PeekAvailable returns the property available of a mounted filesystem, rounded down to whole
// records. The second result is false if the filesystem is not mounted, or is hidden by another
// mount.
//
// PeekAvailable runs no command. statfs(2) reads only counters in memory, so a suspended pool does
// not block it (zfs_statvfs in module/os/linux/zfs/zfs_vfsops.c).
func (c *Client) PeekAvailable(_ context.Context, dataset string) (int64, bool, error) {
	m, mounted, err := mount.Find(func(m mount.Info) bool { return isDatasetRoot(m) && m.Source == dataset })
	if err != nil || !mounted {
		return 0, false, err
	}
	// Both calls use one descriptor, so that they cannot reach different filesystems.
	fd, err := unix.Open(m.Target, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, false, fmt.Errorf("cannot open %s: %w", m.Target, err)
	}
	var file unix.Stat_t
	var space unix.Statfs_t
	if err := errors.Join(unix.Fstat(fd, &file), unix.Fstatfs(fd, &space), unix.Close(fd)); err != nil {
		return 0, false, fmt.Errorf("cannot read the available space of %s: %w", dataset, err)
	}
	return int64(space.Bavail) * space.Bsize, file.Dev == unix.Mkdev(uint32(m.Major), uint32(m.Minor)), nil
}
