package zfs

import (
	"context"
	"errors"
)

// FinishAccounting makes ZFS count the space per user and project in a received encrypted
// filesystem, and waits for the result. The key must be loaded.
//
// `zfs receive` skips this accounting for encrypted filesystems. The first writable mount would
// start a kernel thread that rewrites all dnodes while the mount and the workload read them.
// OpenZFS before 2.2.5 can crash if one thread decrypts a dnode block that another thread is
// writing (https://github.com/openzfs/zfs/pull/16104).
//
// Setting the version property runs the same accounting before a workload reads the filesystem;
// see userobj_accounting in zpool-features(7). The filesystem must be mounted read-only first.
// Otherwise `zfs set` would open it in the same way as a writable mount.
func (c *Client) FinishAccounting(ctx context.Context, dataset string) error {
	dir, mounted, err := c.MountedAt(ctx, dataset) // an interrupted call can leave its mount behind
	if err == nil && !mounted {
		dir, err = mountReadOnly(ctx, dataset)
	}
	if err != nil {
		return err
	}
	err = c.SetAll(ctx, dataset, []Setting{{Name: "version", Value: "current"}})
	if errors.Is(err, ErrNoSpace) {
		// A full volume must remain copyable. Without space, ZFS cannot rewrite the dnodes at the
		// first mount either.
		err = nil
	}
	return errors.Join(err, c.Unmount(context.WithoutCancel(ctx), dir))
}
