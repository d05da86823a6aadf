package snapshot

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Inventory lists all snapshots of live and deleted volumes, including foreign and hidden ones. They
// are sorted by volume, and then oldest first.
//
// Inventory changes nothing and needs neither a lock nor the index. If a pool cannot be read, it
// returns an error and the snapshots of the other pools.
func (s *Store) Inventory(ctx context.Context) ([]report.SnapshotEntry, error) {
	all := []report.SnapshotEntry{}
	var errs []error
	for _, p := range s.pools.All() {
		list, err := s.PoolInventory(ctx, p)
		all, errs = append(all, list...), append(errs, err)
	}
	slices.SortStableFunc(all, func(a, b report.SnapshotEntry) int { return cmp.Compare(a.Volume, b.Volume) })
	return all, errors.Join(errs...)
}

// PoolInventory is like Inventory for one pool. The snapshots of each volume are oldest first.
func (s *Store) PoolInventory(ctx context.Context, p *pool.Pool) ([]report.SnapshotEntry, error) {
	return op.Get(ctx, s.pools.Read("list snapshots", p.Name), func(ctx context.Context) ([]report.SnapshotEntry, error) {
		return s.poolInventory(ctx, p)
	})
}

func (s *Store) poolInventory(ctx context.Context, p *pool.Pool) ([]report.SnapshotEntry, error) {
	if _, err := p.ReadParent(ctx); err != nil {
		return nil, err
	}
	history, err := s.cfg.ZFS.History(ctx, p.Parent)
	if err != nil {
		return nil, pool.WrapParentError(p, err, "list the snapshots of pool %q", p.Name)
	}
	datasets := record.GroupDescendants(history).Datasets
	var list []report.SnapshotEntry
	for _, d := range history {
		of, _, isSnapshot := zfs.CutSnapshot(d.Name)
		if _, isVolume := p.VolumeOf(of); isSnapshot && isVolume && record.IsMarked(datasets[of]) {
			list = append(list, EntryOf(p.Layout, datasets[of], d))
		}
	}
	return list, nil
}

// hiddenKinds maps the prefixes of hidden snapshots to their kinds.
var hiddenKinds = map[string]string{
	record.DeletedPrefix: report.KindDeleted, record.ClonePrefix: report.KindOrigin, record.CopyPrefix: report.KindCopy,
	record.RoundPrefix: report.KindRound, record.BackupPrefix: report.KindBackup,
}

// EntryOf describes a snapshot or bookmark from ZFS.History. of is the dataset of its volume.
func EntryOf(l record.Layout, of, d zfs.Dataset) report.SnapshotEntry {
	id, _ := l.VolumeOf(of.Name)
	e := report.SnapshotEntry{
		Owner: record.ReadOwner(of), Volume: id.String(), VolumeDeleted: of.Name != l.Dataset(id.Component),
		Name: d.Name[len(of.Name)+1:], Dataset: d.Name, Kind: kindOf(d), Created: time.Unix(d.Bytes("creation"), 0).UTC(),
		UsedBytes: d.Bytes("used"), DataBytes: d.Bytes("referenced"), Clones: []string{}, Holds: d.Bytes("userrefs"),
	}
	if point, isSavepoint := record.ReadSavepoints(of).Find(e.Name); isSavepoint && e.Kind == report.KindScheduled {
		e.Kind, e.Given, e.Expires = report.KindRebind, point.Label, point.Until
		if e.Given != "" {
			e.Kind = report.KindManual
		}
	}
	e.GUID, _ = d.Value("guid")
	if e.Kind == report.KindTarn {
		snapshot, _ := l.SnapshotID(d)
		e.ID = cmp.Or(snapshot, volume.SnapshotID{Volume: id, Component: e.Name}).String()
		e.VolumeSnapshot, e.Group = record.ReadSnapshotObject(d), record.GroupNameOf(d)
	}
	for _, clone := range d.Clones() {
		if id, ok := l.VolumeOf(clone); ok && clone == l.Dataset(id.Component) {
			clone = id.String()
		}
		e.Clones = append(e.Clones, clone)
	}
	return e
}

func kindOf(d zfs.Dataset) string {
	_, name, isSnapshot := zfs.CutSnapshot(d.Name)
	if strings.HasSuffix(d.Name, "#"+record.BackupBookmark) || strings.HasSuffix(d.Name, "#"+record.RestoredBookmark) {
		return report.KindBackup
	}
	if record.IsRoundBookmark(d.Name) {
		return report.KindRound
	}
	if !isSnapshot {
		return report.KindBookmark
	}
	for prefix, kind := range hiddenKinds {
		if strings.HasPrefix(name, prefix) {
			return kind
		}
	}
	if record.IsScheduled(name) {
		return report.KindScheduled
	}
	if record.IsMarked(d) {
		return report.KindTarn
	}
	return report.KindForeign
}
