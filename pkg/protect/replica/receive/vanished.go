package receive

import (
	"context"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// This file keeps the volumes that the sender has lost.

// These are the values of volume.PropVanished.
const (
	// lost marks a volume that Tarn has not destroyed on the sender.
	lost = "lost"
	// unexplained marks a volume whose sender does not list its deletions. It is in the trash for unexplainedRetention.
	unexplained = "unexplained"
)

const unexplainedRetention = 7 * 24 * time.Hour

func absenceOf(e *manifest.Entry) string {
	value, _ := e.Own(volume.PropVanished)
	return value
}

func isVanished(e *manifest.Entry) bool { return e.IsVolume() && absenceOf(e) == lost }

// isAbsent reports whether an entry is a volume that the sender lacks.
func (r *Round) isAbsent(e *manifest.Entry) bool {
	_, isWanted := r.wanted[e.UUID()]
	return e.IsVolume() && !isWanted && !r.isSkipped(e.UUID(), e.Path)
}

// isDeleted reports whether an absent volume may be destroyed.
func (r *Round) isDeleted(e *manifest.Entry) bool {
	if r.Manifest.HasDestroyed(e.UUID()) {
		return true
	}
	if absenceOf(e) != unexplained {
		return false
	}
	trash := record.ReadTrashMark(e.Dataset)
	hasExpiry := trash != nil && !trash.Until.IsZero()
	return hasExpiry && time.Now().After(trash.Until)
}

// markVanished marks the absent volumes that must stay.
func (r *Round) markVanished(ctx context.Context, l listing) (changed bool, err error) {
	for _, e := range l.Tree {
		mustStay := !r.HasDiverged && r.isAbsent(e) && !r.isDeleted(e)
		switch {
		case !mustStay || absenceOf(e) == lost:
		case r.Manifest.Notes == nil || absenceOf(e) == unexplained:
			moved, err := r.moveToTrash(ctx, e)
			r.noteCleanup(e, err)
			changed = changed || moved
		default:
			r.Log.WithField("dataset", e.Name).Error("a volume has vanished from the active host; the standby keeps it")
			r.noteCleanup(e, r.ZFS.SetAll(ctx, e.Name, []zfs.Setting{{Name: volume.PropVanished, Value: lost}}))
			changed = true
		}
	}
	return changed, ctx.Err()
}

// moveToTrash is idempotent. The volume also expires if the copy becomes active.
func (c Copy) moveToTrash(ctx context.Context, e *manifest.Entry) (changed bool, err error) {
	if absenceOf(e) == "" {
		now := time.Now().UTC()
		mark, err := record.TrashMark{At: now, Until: now.Add(unexplainedRetention), Reason: record.HasVanished}.Setting()
		if err != nil {
			return false, err
		}
		properties := retiredProperties(e)
		properties[volume.PropVanished], properties[mark.Name] = unexplained, mark.Value
		if changed, err = c.setProperties(ctx, e.Dataset, properties); err != nil {
			return true, err
		}
		c.Log.WithField("dataset", e.Name).Info("keeping a volume for seven days, because the sender's version does not list its deletions")
	}
	if !volume.ValidComponent(e.Path) {
		return changed, nil // it is a tombstone
	}
	tombstone := record.Layout{Parent: c.Parent}.Tombstone(&record.Volume{ID: volume.ID{Component: e.Path}, UUID: e.UUID(), Dataset: e.Dataset})
	return true, c.ZFS.Rename(ctx, e.Name, tombstone)
}

func (c Copy) findVanished(ctx context.Context, name string) (listing, *manifest.Entry, error) {
	l, err := c.list(ctx)
	e := l.Find(name)
	isFound := e != nil && e.IsVolume() && absenceOf(e) != ""
	if err == nil && !isFound {
		err = fault.New(fault.NotFound, "the standby has no vanished volume %q: use a name from `tarn pool status`", volume.Printable(name))
	}
	return l, e, err
}

// Discard removes a vanished volume.
func (c Copy) Discard(ctx context.Context, name string) error {
	l, e, err := c.findVanished(ctx, name)
	if err != nil {
		return err
	}
	_, err = c.removeOne(ctx, l, e, destroyed, nil)
	return err
}

// Return calls send for a vanished volume, and then removes its mark. The volume first gets a new identity, because
// nodes can still have mounts of its newer data.
func (c Copy) Return(ctx context.Context, name, identity string, send func() error) error {
	_, e, err := c.findVanished(ctx, name)
	if err == nil {
		err = c.renewVolume(ctx, e, identity)
	}
	if err == nil {
		err = send()
	}
	if err != nil {
		return err
	}
	return c.ZFS.Inherit(ctx, e.Name, volume.PropVanished)
}
