package controller

import (
	"context"
	"encoding/json"
	"errors"
	"path"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// retention returns how long the volume must stay in the trash after its deletion. The second
// result is false if the stored request is too damaged to show that. retention reads the request
// itself, because r.params can be empty if another property is damaged.
func (r *record) retention() (time.Duration, bool) {
	if readOwner(r.dataset).Pod != "" { // only an ephemeral volume belongs to a pod
		return 0, true
	}
	var stored request
	if raw, _ := r.dataset.Own(volume.PropRequest); json.Unmarshal([]byte(raw), &stored) != nil {
		return 0, false
	}
	if stored.Parameters[class.ParamEphemeral] == "true" {
		return 0, true
	}
	if d, _ := input.Duration(stored.Parameters["keepDeleted"]); d > 0 {
		return d, true
	}
	p, err := class.FromCanonical(stored.Parameters)
	return 0, err == nil && p.Protocol != ""
}

// trashMark is the value of volume.PropDeleted. The tombstones with this mark form the trash.
// The mark has no effect on a live volume.
type trashMark struct {
	At time.Time `json:"at"`
	// Until is zero if the volume never expires.
	Until time.Time `json:"until"`
}

// setting returns the property that stores m.
func (m trashMark) setting() (zfs.Setting, error) { return jsonSetting(volume.PropDeleted, m) }

// readTrashMark returns nil if d has no mark. A damaged mark has zero times and never expires.
func readTrashMark(d zfs.Dataset) *trashMark {
	raw, marked := d.Own(volume.PropDeleted)
	if !marked {
		return nil
	}
	var m trashMark
	if json.Unmarshal([]byte(raw), &m) != nil {
		return &trashMark{}
	}
	return &m
}

// moveToTrash turns an unmounted volume into a tombstone with a trash mark, and releases its
// reservation. The mark is set before the rename, because a reconcile destroys unmarked
// tombstones.
func (s *Service) moveToTrash(ctx context.Context, p *pool, r *record) error {
	now := time.Now().UTC()
	r.trash = &trashMark{At: now}
	keep, known := r.retention()
	if known {
		r.trash.Until = now.Add(keep)
	}
	mark, err := r.trash.setting()
	if err != nil {
		return err
	}
	list := []zfs.Setting{mark}
	if !r.params.Thin {
		list = append(list, zfs.Setting{Name: "refreservation", Value: "none"})
	}
	if err := s.cfg.ZFS.SetAll(ctx, r.dataset.Name, list); err != nil {
		return wrapZFSError(err, "move volume %s to the trash", r.id)
	}
	if err := s.moveToTombstones(ctx, p, r); err != nil {
		return err
	}
	if !known {
		s.log(r.id).WithField("property", volume.PropRequest).Warn("moved damaged volume to the trash, where it does not expire")
		return nil
	}
	s.log(r.id).WithField("until", r.trash.Until.Format(time.RFC3339)).Info("moved volume to the trash")
	return nil
}

// trashOrDestroy moves a volume to the trash. If the pool is too full for that, and evicting
// older volumes would not help, it destroys the volume. Users can then still free space.
func (s *Service) trashOrDestroy(ctx context.Context, p *pool, r *record) error {
	err := s.withRoom(ctx, func() error { return s.moveToTrash(ctx, p, r) }, needsBytes(p, 0))
	if !errors.Is(err, zfs.ErrNoSpace) {
		return err
	}
	if err := s.destroyOrHide(ctx, p, r); err != nil {
		return err
	}
	if s.currentName(ctx, r) == r.dataset.Name {
		// The name is unchanged, so the volume was destroyed and did not become a tombstone.
		s.reportEviction(p, s.trashEntry(r, r.dataset, nil))
	}
	return nil
}

// TrashEntry is one row of `tarn trash list`.
type TrashEntry struct {
	ID        string       `json:"id"`
	UUID      string       `json:"uuid"`
	Dataset   string       `json:"dataset"`
	Owner     volume.Owner `json:"owner"`
	Protocol  string       `json:"protocol"`
	SizeBytes int64        `json:"sizeBytes"`
	UsedBytes int64        `json:"usedBytes"`
	Deleted   time.Time    `json:"deleted,omitzero"`
	Expires   time.Time    `json:"expires,omitzero"`
	// Held is true if the dataset cannot be destroyed, because it has snapshots, clones or child
	// datasets.
	Held bool `json:"held"`

	record    *record
	snapshots []zfs.Dataset
}

func (s *Service) trashEntry(r *record, usage zfs.Dataset, snapshots []zfs.Dataset) TrashEntry {
	return TrashEntry{
		ID: r.id.String(), UUID: r.uuid, Dataset: r.dataset.Name, Owner: readOwner(r.dataset), Protocol: r.params.Protocol,
		SizeBytes: r.sizeBytes, UsedBytes: usage.Bytes("used"), Deleted: r.trash.At, Expires: r.trash.Until,
		record: r, snapshots: snapshots,
		Held: slices.ContainsFunc(snapshots, func(d zfs.Dataset) bool {
			return !s.cfg.DeleteForeignSnapshots || !isForeignSnapshot(d) || len(d.Clones()) > 0 || d.Bytes("userrefs") > 0
		}),
	}
}

func inTrash(tombstones []*record) []*record {
	return slices.DeleteFunc(tombstones, func(r *record) bool { return r.trash == nil })
}

// readTrash reads from ZFS those of the given tombstones that are in the trash. It returns them
// in the order of their deletion.
func (s *Service) readTrash(ctx context.Context, p *pool, tombstones []*record) ([]TrashEntry, error) {
	records := inTrash(tombstones)
	if len(records) == 0 {
		return nil, nil
	}
	found, err := s.readDescendants(ctx, p, p.commonAncestor(datasetNames(records)))
	if err != nil {
		return nil, err
	}
	return s.trashEntries(records, found), nil
}

func datasetNames(records []*record) []string {
	names := make([]string, len(records))
	for i, r := range records {
		names[i] = r.dataset.Name
	}
	return names
}

func (s *Service) readDescendants(ctx context.Context, p *pool, below string) (descendants, error) {
	all, err := s.cfg.ZFS.Inventory(ctx, below)
	return groupDescendants(all), wrapParentError(err, "list the trash of pool %q", p.Name)
}

// parents returns the names of the datasets that have children.
func (found descendants) parents() map[string]bool {
	names := map[string]bool{}
	for name := range found.datasets {
		names[path.Dir(name)] = true
	}
	return names
}

// trashEntries describes the tombstones that have a trash mark in found, oldest first.
func (s *Service) trashEntries(tombstones []*record, found descendants) []TrashEntry {
	hasChild := found.parents()
	var list []TrashEntry
	for _, r := range tombstones {
		current, d := *r, found.datasets[r.dataset.Name]
		if current.trash = readTrashMark(d); current.trash != nil {
			e := s.trashEntry(&current, d, found.snapshots[d.Name])
			e.Held = e.Held || hasChild[d.Name]
			list = append(list, e)
		}
	}
	slices.SortFunc(list, func(a, b TrashEntry) int { return a.Deleted.Compare(b.Deleted) })
	return list
}

// trashKey returns the name of the lock that must be held to remove a volume from the pool's
// trash.
func trashKey(p *pool) string { return "trash " + p.Name }

// lockTrash returns a Runner that holds the lock of the pool's trash.
func (s *Service) lockTrash(p *pool) op.Runner {
	return s.operation(p.Name, op.Spec{What: "free deleted volumes", Keys: []string{trashKey(p)}, Detached: true, Wait: reconcileWait, Background: true})
}

// discard removes a volume from the trash for good. A dataset with dependents remains as an
// ordinary tombstone. The caller must have read e while holding the lock of the trash.
func (s *Service) discard(ctx context.Context, p *pool, e TrashEntry) error {
	err := zfs.ErrDependents
	if !e.Held {
		if err := s.destroyForeignSnapshots(ctx, e.snapshots, func(string) bool { return true }); err != nil {
			return err
		}
		err = s.destroy(ctx, e.record)
	}
	switch {
	case errors.Is(err, zfs.ErrDependents):
		if err := s.cfg.ZFS.Inherit(ctx, e.Dataset, volume.PropDeleted); err != nil {
			return wrapZFSError(err, "remove volume %s from the trash", e.ID)
		}
		p.index.unmarkTombstone(*e.record)
	case err == nil || errors.Is(err, zfs.ErrNotExist):
		s.destroyUnusedTombstones(ctx, p, p.index.removeTombstone(e.record.key()))
	default:
		return wrapZFSError(err, "remove volume %s from the trash", e.ID)
	}
	return nil
}
