package receive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// busyTimeout limits the wait for udev, which opens a zvol after each change.
const busyTimeout = 15 * time.Second

// isPinned reports whether ZFS would refuse to destroy a snapshot.
func isPinned(s zfs.Dataset) bool { return len(s.Clones()) > 0 || s.Bytes("userrefs") > 0 }

// remove retires the datasets that are unwanted, and destroys the obsolete datasets without clones.
func (c Copy) remove(ctx context.Context, l listing, isUnwanted func(*manifest.Entry) bool) (changed bool, err error) {
	gone := map[string]bool{}
	for _, e := range slices.Backward(l.Tree) { // clones come first
		isObsolete := strings.HasPrefix(e.Path, obsoletePrefix) && !strings.Contains(e.Path, "/")
		if !isObsolete && !isUnwanted(e) {
			continue
		}
		hasClones := slices.ContainsFunc(e.Snapshots, func(s zfs.Dataset) bool {
			return slices.ContainsFunc(s.Clones(), func(clone string) bool { return !gone[clone] })
		})
		switch {
		case c.mustKeep(l, e) || hasClones && !isObsolete:
			changed, err = true, c.retire(ctx, l, e)
		case !hasClones:
			changed, gone[e.Name], err = true, true, c.destroy(ctx, e)
		}
		if err != nil {
			return false, fmt.Errorf("cannot remove %s: %w", e.Name, err)
		}
	}
	return changed, nil
}

// mustKeep reports whether a dataset can have data that exists nowhere else, or that another tool manages.
func (c Copy) mustKeep(l listing, e *manifest.Entry) bool {
	return c.HasDiverged && e.IsVolume() ||
		slices.ContainsFunc(e.Snapshots, func(s zfs.Dataset) bool { return record.IsForeignSnapshot(s) || s.Bytes("userrefs") > 0 }) ||
		slices.ContainsFunc(l.Tree, func(other *manifest.Entry) bool { return strings.HasPrefix(other.Name, e.Name+"/") })
}

// retire frees the name and the reservation of a dataset.
func (c Copy) retire(ctx context.Context, l listing, e *manifest.Entry) error {
	properties := withoutPublications(e.Dataset)
	delete(properties, "refreservation")
	delete(properties, volume.PropMountpoint)
	if e.Type() == zfs.Filesystem {
		properties["canmount"] = "noauto"
	}
	if _, err := c.setProperties(ctx, e.Dataset, properties); err != nil {
		return err
	}
	prefix := obsoletePrefix
	if c.mustKeep(l, e) {
		prefix = record.DivergedPrefix
	}
	if id, isVolume := (record.Layout{Parent: c.Parent}).VolumeOf(e.Name); isVolume {
		prefix += id.Component + "."
	}
	return c.ZFS.Rename(ctx, e.Name, c.child(prefix+manifest.GUID(e.Dataset)))
}

// destroy renames a volume first, so that a crash cannot leave a volume without its snapshots. A full pool
// refuses the rename, but must still get its space back.
func (c Copy) destroy(ctx context.Context, e *manifest.Entry) error {
	name, snapshots := e.Name, slices.Clone(e.Snapshots)
	if e.IsVolume() {
		obsolete := c.child(obsoletePrefix + manifest.GUID(e.Dataset))
		if err := c.ZFS.Rename(ctx, name, obsolete); err == nil {
			name = obsolete
		} else if !errors.Is(err, zfs.ErrNoSpace) {
			return err
		}
	}
	for i, s := range snapshots {
		snapshots[i].Name = name + strings.TrimPrefix(s.Name, e.Name)
	}
	err := c.destroySnapshots(ctx, snapshots)
	if err != nil {
		return err
	}
	wait, cancel := context.WithTimeout(ctx, busyTimeout)
	defer cancel()
	for range zfs.BusyBackoff.Attempts(wait) {
		if err = c.ZFS.Destroy(ctx, name); !errors.Is(err, zfs.ErrBusy) {
			break
		}
	}
	return cmp.Or(err, ctx.Err())
}

func (c Copy) destroySnapshots(ctx context.Context, snapshots []zfs.Dataset) error {
	failures, err := c.ZFS.DestroyEach(ctx, manifest.Names(snapshots))
	for name, failure := range failures {
		if !errors.Is(failure, zfs.ErrNotExist) { // a deferred snapshot ends with its last clone
			return fmt.Errorf("cannot destroy %s: %w", name, failure)
		}
	}
	return err
}
