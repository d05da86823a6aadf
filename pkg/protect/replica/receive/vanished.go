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
	// unexplained marks a volume in the trash whose sender did not list its deletions. Only versions up to 0.6.0 set it.
	unexplained = "unexplained"
)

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
		if mustStay && absenceOf(e) == "" {
			r.Log.WithField("dataset", e.Name).Error("a volume has vanished from the active host; the standby keeps it")
			r.noteCleanup(e, r.ZFS.SetAll(ctx, e.Name, []zfs.Setting{{Name: volume.PropVanished, Value: lost}}))
			changed = true
		}
	}
	return changed, ctx.Err()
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
