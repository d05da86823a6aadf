package fence

import (
	"context"
	"errors"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/datapath/local/grant"
	"github.com/tarn-csi/tarn/pkg/linux/kstat"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// maxFlushes limits the passes of Flush. Near a quota, ZFS also refuses a page until the pending writes are on disk.
// OpenZFS 2.1 then skips that page (zfs_putpage in zfs_vnops_os.c), so a later pass may succeed.
const maxFlushes = 4

// Flush writes the dirty pages of a dataset. No system call reports a page that ZFS has refused for lack of space, so
// Flush relies on ZFS's counter of such refusals. If wasRefused is false, no page has remained for that reason.
// Otherwise one may have, but the counter includes all other datasets.
func (f Fence) Flush(g grant.Grant) (wasRefused bool, _ error) {
	s, err := f.newSurvey(context.Background(), g)
	if err != nil {
		return false, err
	}
	return isAlwaysRefused(s.sync, func() (uint64, error) { return kstat.SpaceRefusals(kstat.Root) })
}

func isAlwaysRefused(sync func() error, countRefusals func() (uint64, error)) (bool, error) {
	for range maxFlushes {
		before, beforeErr := countRefusals()
		syncErr := sync()
		after, afterErr := countRefusals()
		if err := errors.Join(beforeErr, syncErr, afterErr); err != nil || after == before {
			return false, err
		}
	}
	return true, nil
}

// sync does what the unmount of an NFS client would do: it writes a dataset's data to the disks. It leaves a lack of
// space to Flush, because no retry would cure that.
func (s *survey) sync() error {
	if mounts := mount.MountsAt(s.table, s.Mountpoint); len(mounts) == 0 || !s.isOfVolume(mounts[len(mounts)-1]) {
		return nil
	}
	if err := withFile(s.Mountpoint, unix.Syncfs); !errors.Is(err, unix.EDQUOT) && !errors.Is(err, unix.ENOSPC) {
		return err
	}
	return nil
}
