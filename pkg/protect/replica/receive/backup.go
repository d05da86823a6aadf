package receive

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
)

// This file removes what backups have left in a copy while it was active. Rounds send none of it.

// DropBackups destroys the temporary datasets, the snapshots and the bookmarks of backups, and the bookmarks of rounds.
// Rounds work without it, because they remove each leftover that is in their way.
func (c Copy) DropBackups(ctx context.Context) error {
	history, err := c.ZFS.History(ctx, c.Parent)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(history, func(d zfs.Dataset) bool {
		return record.IsBackupSnapshot(d.Name) || manifest.IsScratch(strings.TrimPrefix(d.Name, c.Parent+"/"))
	}) {
		_, err = c.apply(ctx, c.removeScratch)
	}
	return errors.Join(err, forEach(history, func(d zfs.Dataset) error {
		if dataset, name, _ := zfs.CutBookmark(d.Name); name == record.BackupBookmark || record.IsRoundBookmark(d.Name) {
			return c.ZFS.DestroyBookmark(ctx, dataset, name)
		}
		return nil
	}))
}

// removeScratch destroys the temporary datasets of backups and restores, and then the snapshots of backups.
func (c Copy) removeScratch(ctx context.Context, l listing) (changed bool, err error) {
	var snapshots []string
	for _, e := range l.Tree {
		if manifest.IsScratch(e.Path) {
			_, err := c.removeOne(ctx, l, e, destroyed, nil)
			changed = c.noteCleanup(e, err) || changed
		}
		for _, s := range e.Snapshots {
			if record.IsBackupSnapshot(s.Name) {
				snapshots = append(snapshots, s.Name)
			}
		}
	}
	// A single snapshot can be in use. The next round finds it again.
	failures, err := c.ZFS.DestroyEach(ctx, snapshots)
	return changed || len(failures) < len(snapshots), err
}

// rollBackTo rolls a dataset back to a snapshot. ZFS refuses that while a newer bookmark exists, so rollBackTo
// destroys the bookmarks that DropBackups has missed.
func (c Copy) rollBackTo(ctx context.Context, e *manifest.Entry, snapshot string) error {
	for _, b := range e.Bookmarks {
		if err := c.ZFS.DestroyBookmark(ctx, e.Name, manifest.ShortName(b)); err != nil {
			return err
		}
	}
	err := c.ZFS.Rollback(ctx, snapshot)
	if errors.Is(err, zfs.ErrNotNewest) && c.ZFS.DestroyBookmark(ctx, e.Name, record.BackupBookmark) == nil {
		return c.ZFS.Rollback(ctx, snapshot)
	}
	return err
}
