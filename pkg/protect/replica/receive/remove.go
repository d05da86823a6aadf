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
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// busyTimeout limits the wait for udev, which opens a zvol after each change.
const busyTimeout = 15 * time.Second

// isPinned reports whether ZFS would refuse to destroy a snapshot.
func isPinned(s zfs.Dataset) bool { return len(s.Clones()) > 0 || s.Bytes("userrefs") > 0 }

// fate is the decision about one dataset.
type fate int

const (
	unchanged fate = iota
	// destroyed removes the dataset, unless mustKeep is true for it. It is then kept as diverged.
	destroyed
	diverged
)

// remove applies the fate of each dataset, and destroys the obsolete datasets without clones.
func (c Copy) remove(ctx context.Context, l listing, fateOf func(*manifest.Entry) fate) (changed bool, err error) {
	gone := map[string]bool{}
	for _, e := range slices.Backward(l.Tree) { // clones come first
		f := fateOf(e)
		if isObsolete(e) && (!hasClones(e, gone) || c.mustKeep(l, e)) {
			f = destroyed
		}
		if f != unchanged {
			isDestroyed, err := c.removeOne(ctx, l, e, f, gone)
			changed, gone[e.Name] = true, c.noteCleanup(e, err) && isDestroyed
		}
	}
	return changed, ctx.Err()
}

func (c Copy) removeOne(ctx context.Context, l listing, e *manifest.Entry, f fate, gone map[string]bool) (isDestroyed bool, err error) {
	keep := f == diverged || c.mustKeep(l, e)
	if keep || hasClones(e, gone) {
		return false, c.retire(ctx, e, keep)
	}
	return true, c.destroy(ctx, e)
}

func isObsolete(e *manifest.Entry) bool {
	return strings.HasPrefix(e.Path, obsoletePrefix) && !strings.Contains(e.Path, "/")
}

func hasClones(e *manifest.Entry, gone map[string]bool) bool {
	return slices.ContainsFunc(e.Snapshots, func(s zfs.Dataset) bool {
		return slices.ContainsFunc(s.Clones(), func(clone string) bool { return !gone[clone] })
	})
}

// mustKeep reports whether a dataset can have data that exists nowhere else, or that another tool manages.
func (c Copy) mustKeep(l listing, e *manifest.Entry) bool {
	if c.HasDiverged && e.IsVolume() {
		return true
	}
	isUsedByOtherTool := func(s zfs.Dataset) bool { return record.IsForeignSnapshot(s) || s.Bytes("userrefs") > 0 }
	if slices.ContainsFunc(e.Snapshots, isUsedByOtherTool) {
		return true
	}
	isChild := func(other *manifest.Entry) bool { return strings.HasPrefix(other.Name, e.Name+"/") }
	return slices.ContainsFunc(l.Tree, isChild)
}

func retiredProperties(e *manifest.Entry) map[string]string {
	properties := withoutPublications(e.Dataset)
	delete(properties, "refreservation")
	delete(properties, volume.PropMountpoint)
	if e.Type() == zfs.Filesystem {
		properties["canmount"] = "noauto"
	}
	return properties
}

// retire frees the name and the reservation of a dataset. With keep, Tarn never destroys it.
func (c Copy) retire(ctx context.Context, e *manifest.Entry, keep bool) error {
	if _, err := c.setProperties(ctx, e.Dataset, retiredProperties(e)); err != nil {
		return err
	}
	prefix := obsoletePrefix
	if keep {
		c.Log.WithField("dataset", e.Name).Warn("keeping a dataset as diverged")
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
	if e.ResumeToken() != "" {
		if err := c.ZFS.AbortReceive(ctx, e.Name); err != nil || len(e.Snapshots) == 0 {
			return err
		}
	}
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
	if err = c.ZFS.Destroy(ctx, name); !errors.Is(err, zfs.ErrBusy) {
		return err
	}
	if _, isKnown := c.Memory.leftovers.Load(manifest.GUID(e.Dataset)); !isKnown {
		err = c.destroyBusy(ctx, name, e.Name)
	}
	if err != nil && e.Type() == zfs.Volume {
		for _, dataset := range []string{name, e.Name} {
			if users, unknown := c.Devices.Users(ctx, dataset); unknown == nil && len(users) > 0 {
				return fmt.Errorf("%s uses the disk: stop that use", strings.Join(users, ", "))
			}
		}
	}
	return err
}

// destroyBusy deactivates the logical volumes that the host has found in a zvol, and waits for udev. The
// device can still have the dataset's former name.
func (c Copy) destroyBusy(ctx context.Context, name, former string) (err error) {
	wait, cancel := context.WithTimeout(ctx, busyTimeout)
	defer cancel()
	for range zfs.BusyBackoff.Attempts(wait) {
		if err := errors.Join(c.Devices.ReleaseDevice(ctx, former), c.Devices.ReleaseDevice(ctx, name)); err != nil {
			return err
		}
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
