package trash

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// markAndMove turns an unmounted volume into a tombstone with the mark r.Trash, and releases its
// reservation. The mark is set before the rename, because a reconcile destroys unmarked
// tombstones.
func (b *Bin) markAndMove(ctx context.Context, p *pool.Pool, r *record.Volume, further ...zfs.Setting) error {
	mark, err := r.Trash.Setting()
	if err != nil {
		return err
	}
	list := append([]zfs.Setting{mark}, further...)
	if !r.Params.Thin {
		list = append(list, zfs.Setting{Name: "refreservation", Value: "none"})
	}
	if err := b.cfg.ZFS.SetAll(ctx, r.Dataset.Name, list); err != nil {
		return pool.WrapError(err, "move volume %s to the trash", r.ID)
	}
	return b.destroyer.MoveToTombstones(ctx, p, r)
}

// Retention returns how long this host keeps a volume after its deletion.
func (b *Bin) Retention(r *record.Volume) record.Retention { return r.Retention(b.cfg.KeepDeleted) }

// DefaultTime returns Config.KeepDeleted.
func (b *Bin) DefaultTime() time.Duration { return b.cfg.KeepDeleted }

// moveToTrash keeps a deleted volume for its own retention.
func (b *Bin) moveToTrash(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	now := time.Now().UTC()
	r.Trash = &record.TrashMark{At: now, Reason: record.WasDeleted}
	keep := b.Retention(r)
	if !keep.IsUnknown && !r.HasOpenImport() {
		r.Trash.Until = now.Add(keep.Time)
	}
	if err := b.markAndMove(ctx, p, r); err != nil {
		return err
	}
	if keep.IsUnknown {
		b.pools.Log(r.ID).WithField("property", volume.PropRequest).Warn("moved damaged volume to the trash, where it does not expire")
		return nil
	}
	b.pools.Log(r.ID).WithField("until", r.Trash.Until.Format(time.RFC3339)).Info("moved volume to the trash")
	return nil
}

// Put moves a volume to the trash. If the pool is too full for that, and evicting
// older volumes would not help, it refuses a volume with rebind, and destroys any other. Users can then still free space.
func (b *Bin) Put(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	if r.MayRebind() {
		return b.putGuarded(ctx, p, r)
	}
	err := b.guard.WithRoom(ctx, func() error { return b.moveToTrash(ctx, p, r) }, room.NeedsBytes(p, 0))
	if !errors.Is(err, zfs.ErrNoSpace) {
		return err
	}
	space, err := b.cfg.ZFS.Space(ctx, r.Dataset.Name) // the record has no usage
	if err != nil {
		return pool.WrapError(err, "read the space of volume %s", r.ID)
	}
	if err := b.destroyer.DestroyOrHide(ctx, p, r); err != nil {
		return err
	}
	if b.pools.CurrentName(ctx, r) == r.Dataset.Name {
		// The name is unchanged, so the volume was destroyed and did not become a tombstone.
		b.reportEviction(p, b.trashEntry(r, space.UsedBytes-space.UsedByRefreservationBytes, nil))
	}
	return nil
}

func (b *Bin) putGuarded(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	err := b.guard.WithRoomToKeep(ctx, p, r.Dataset.Name, func() error { return b.moveToTrash(ctx, p, r) })
	if errors.Is(err, zfs.ErrNoSpace) {
		return fault.New(fault.Exhausted, "cannot keep volume %s in the trash for its next claim: %w; to give its data up instead, run `tarn protect %[1]s --rebind=false`", r.ID, err)
	}
	return err
}

// trashed is a volume in the trash, with the record and the snapshots that its destruction needs.
type trashed struct {
	report.TrashEntry
	record    *record.Volume
	snapshots []zfs.Dataset
	isClaimed bool
	// isKeptByDefault is true if nobody has asked to keep the volume.
	isKeptByDefault bool
}

func (b *Bin) trashEntry(r *record.Volume, usedBytes int64, snapshots []zfs.Dataset) trashed {
	isKeptByDefault := r.Trash.Reason == record.WasDeleted && b.Retention(r).IsDefault
	return trashed{record: r, snapshots: snapshots, isClaimed: r.Trash.IsClaimed, isKeptByDefault: isKeptByDefault, TrashEntry: report.TrashEntry{
		ID: r.ID.String(), UUID: r.UUID, Dataset: r.Dataset.Name, Owner: record.ReadOwner(r.Dataset), Protocol: r.Params.Protocol,
		SizeBytes: r.SizeBytes, UsedBytes: usedBytes, Deleted: r.Trash.At, Expires: r.Trash.Until,
		Reason: r.Trash.Reason, LastBackup: r.LastBackup(), Held: slices.ContainsFunc(snapshots, b.mustKeepSnapshot),
	}}
}

// mustKeepSnapshot reports whether a snapshot outlasts the removal of its volume from the trash.
func (b *Bin) mustKeepSnapshot(d zfs.Dataset) bool {
	mayDestroy := b.cfg.DeleteForeignSnapshots && record.IsForeignSnapshot(d)
	isInUse := len(d.Clones()) > 0 || d.Bytes("userrefs") > 0
	return !mayDestroy || isInUse
}

func inTrash(tombstones []*record.Volume) []*record.Volume {
	return slices.DeleteFunc(tombstones, func(r *record.Volume) bool { return r.Trash == nil })
}

// readTrash reads from ZFS those of the given tombstones that are in the trash. It returns them
// in the order of their deletion.
func (b *Bin) readTrash(ctx context.Context, p *pool.Pool, tombstones []*record.Volume) ([]trashed, error) {
	records := inTrash(tombstones)
	if len(records) == 0 {
		return nil, nil
	}
	found, err := b.readDescendants(ctx, p, p.CommonAncestor(datasetNames(records)))
	if err != nil {
		return nil, err
	}
	return b.trashEntries(records, found), nil
}

func datasetNames(records []*record.Volume) []string {
	names := make([]string, len(records))
	for i, r := range records {
		names[i] = r.Dataset.Name
	}
	return names
}

func (b *Bin) readDescendants(ctx context.Context, p *pool.Pool, below string) (record.Descendants, error) {
	all, err := b.cfg.ZFS.Inventory(ctx, below)
	return record.GroupDescendants(all), pool.WrapParentError(p, err, "list the trash of pool %q", p.Name)
}

// trashEntries describes the tombstones that have a trash mark in found, oldest first.
func (b *Bin) trashEntries(tombstones []*record.Volume, found record.Descendants) []trashed {
	hasChild := found.Parents()
	var list []trashed
	for _, r := range tombstones {
		current, d := *r, found.Datasets[r.Dataset.Name]
		if current.Trash = record.ReadTrashMark(d); current.Trash != nil {
			e := b.trashEntry(&current, d.Bytes("used"), found.Snapshots[d.Name])
			e.Held = e.Held || hasChild[d.Name]
			list = append(list, e)
		}
	}
	slices.SortFunc(list, func(a, b trashed) int { return a.Deleted.Compare(b.Deleted) })
	return list
}

// LockKey returns the name of the lock that must be held to remove a volume from the pool's
// trash.
func LockKey(p *pool.Pool) string { return "trash " + p.Name }

// lockTrash returns a Runner that holds the lock of the pool's trash.
func (b *Bin) lockTrash(p *pool.Pool) op.Runner {
	return b.pools.Operation(p.Name, op.Spec{What: "free deleted volumes", Keys: []string{LockKey(p)}, Detached: true, Wait: pool.LockWait, Background: true})
}

// discard removes a volume from the trash for good, and leaves a note for its next claim. The caller must have read e
// while holding the lock of the trash.
func (b *Bin) discard(ctx context.Context, p *pool.Pool, e trashed) error {
	switch err := b.note(ctx, p, e.record, record.Expired); {
	case err == nil:
		return b.remove(ctx, p, e)
	case !errors.Is(err, zfs.ErrNoSpace):
		return err
	}
	// Only the removal can make room for the note.
	if err := b.remove(ctx, p, e); err != nil {
		return err
	}
	return b.note(ctx, p, e.record, record.Expired)
}

// JobID returns the ID for pool.Pool.BeginJob with which a job reads a deleted volume. Its own ID can be a live volume's.
func JobID(r *record.Volume) volume.ID { return volume.ID{Pool: r.ID.Pool, Component: "." + r.UUID} }

// endReads needs the lock of the trash.
func endReads(ctx context.Context, p *pool.Pool, r *record.Volume) error {
	return p.InterruptJobs(ctx, JobID(r), "the volume's removal from the trash")
}

// remove destroys a volume in the trash. A dataset with dependents remains as an ordinary tombstone.
func (b *Bin) remove(ctx context.Context, p *pool.Pool, e trashed) error {
	if err := endReads(ctx, p, e.record); err != nil {
		return err
	}
	err := zfs.ErrDependents
	if !e.Held {
		if err := b.destroyer.DestroyForeignSnapshots(ctx, e.snapshots, func(string) bool { return true }); err != nil {
			return err
		}
		err = b.destroyer.Destroy(ctx, e.record)
	}
	switch {
	case errors.Is(err, zfs.ErrDependents):
		if err := b.cfg.ZFS.Inherit(ctx, e.Dataset, volume.PropDeleted); err != nil {
			return pool.WrapError(err, "remove volume %s from the trash", e.ID)
		}
		p.Index.UnmarkTombstone(*e.record)
		b.destroyer.DropScheduled(ctx, e.record, e.Dataset)
	case err == nil || errors.Is(err, zfs.ErrNotExist):
		b.destroyer.DestroyUnusedTombstones(ctx, p, p.Index.RemoveTombstone(e.record.IndexKey()))
	default:
		return pool.WrapError(err, "remove volume %s from the trash", e.ID)
	}
	return nil
}
