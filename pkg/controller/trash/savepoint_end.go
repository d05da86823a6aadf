package trash

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// knownSavepoints returns the savepoints of the last reconcile. Their Dataset is the full name of the snapshot.
func knownSavepoints(p *pool.Pool) (list []trashed) {
	for _, r := range slices.Concat(p.Protected(), p.Index.ListTombstones()) {
		for _, point := range record.ReadSavepoints(r.Dataset).Kept {
			list = append(list, trashed{TrashEntry: report.TrashEntry{Dataset: r.Dataset.Name + "@" + point.Name(), Deleted: point.At, Expires: point.Until}})
		}
	}
	return list
}

// hasSavepoints reports whether a pool may have savepoints. It runs no command.
func (b *Bin) hasSavepoints(p *pool.Pool) bool {
	return b.trashes[p].hasSaved.Load() || len(knownSavepoints(p)) > 0
}

// expireSavepoints needs the lock of the trash.
func (b *Bin) expireSavepoints(ctx context.Context, p *pool.Pool) (failures error) {
	expired, _ := b.trashes[p].savepointExpiry.check(knownSavepoints(p), currentInstant())
	for _, e := range expired {
		if !p.IsPinned(e.Dataset) {
			failures = errors.Join(failures, b.destroySavepoint(ctx, p, e.Dataset))
		}
	}
	return failures
}

// destroySavepoint locks the volume, because a rollback or a rebind may be using the snapshot. A snapshot with a clone
// or a hold ends with these.
func (b *Bin) destroySavepoint(ctx context.Context, p *pool.Pool, snapshot string) error {
	dataset, name, _ := zfs.CutSnapshot(snapshot)
	id, _ := p.VolumeOf(dataset)
	err := b.pools.Background("destroy an expired snapshot", p.Name, id.String()).Do(ctx, func(ctx context.Context) error {
		d, err := b.cfg.ZFS.Lookup(ctx, dataset)
		points := record.ReadSavepoints(d)
		hasEnded := err == nil && !points.Has(name)
		if errors.Is(err, zfs.ErrNotExist) || hasEnded {
			return nil
		}
		if err == nil {
			err = b.cfg.ZFS.DestroyDeferred(ctx, snapshot)
		}
		if err != nil && !errors.Is(err, zfs.ErrNotExist) {
			return err
		}
		b.trashes[p].hasSaved.Store(false)
		b.pools.Log(id).WithField("snapshot", name).Info("destroyed the snapshot of a rebind")
		return b.storeSavepoints(ctx, dataset, points.Without(name))
	})
	return pool.WrapError(err, "destroy the snapshot %s", snapshot)
}

// yieldSavepoint destroys one savepoint if that helps to free the bytes that a pool lacks for its floor, and reports
// whether it did. Savepoints go after the other trash, and before the guarded volumes if that saves them all.
func (b *Bin) yieldSavepoint(ctx context.Context, p *pool.Pool, g trashGraph, shortfall int64) (bool, error) {
	found, err := b.cfg.ZFS.Inventory(ctx, p.Parent)
	if err != nil {
		return false, pool.WrapParentError(p, err, "list the snapshots of pool %q", p.Name)
	}
	snapshots := map[string][]zfs.Dataset{}
	for _, d := range found {
		if dataset, _, isSnapshot := zfs.CutSnapshot(d.Name); isSnapshot {
			snapshots[dataset] = append(snapshots[dataset], d)
		}
	}
	var largest report.Eviction
	var total int64
	for _, d := range found {
		id, isVolume := p.VolumeOf(d.Name)
		if !isVolume || !record.IsMarked(d) {
			continue
		}
		oldest, bytes := measureSavepoints(d, snapshots[d.Name])
		total += bytes
		if bytes > largest.UsedBytes {
			largest = report.Eviction{TrashEntry: report.TrashEntry{ID: id.String(), UUID: record.UUIDOf(d), Dataset: d.Name, UsedBytes: bytes}, Snapshot: oldest}
		}
	}
	all := g.withGuarded()
	ordinary, withGuarded := g.gain(g.trash), all.gain(all.trash)
	if !savepointsHelp(shortfall, total, ordinary, withGuarded) {
		return false, nil
	}
	if err := b.destroySavepoint(ctx, p, largest.Dataset+"@"+largest.Snapshot); err != nil {
		return false, err
	}
	b.cfg.Log.WithField("snapshot", largest.Dataset+"@"+largest.Snapshot).Warn("destroyed the snapshot of a rebind early because the pool needs the space")
	largest.At = time.Now()
	b.trashes[p].addEviction(largest)
	return true, nil
}

// savepointsHelp reports whether a pool that lacks shortfall bytes must give up savepoints. The other arguments are the
// bytes that all savepoints would free, the trash without its guarded volumes, and the whole trash.
func savepointsHelp(shortfall, savepoints, ordinary, withGuarded int64) bool {
	if savepoints == 0 {
		return false
	}
	if savesGuarded := savepoints+ordinary >= shortfall; savesGuarded {
		return true
	}
	if trashSuffices := withGuarded >= shortfall; trashSuffices {
		return false
	}
	bothSuffice := savepoints+withGuarded >= shortfall
	return bothSuffice
}

// measureSavepoints returns the oldest savepoint of a volume that can be destroyed now, and the space that all of these
// would free. ZFS does not count what several snapshots share, so the result can be too large for several among others.
func measureSavepoints(d zfs.Dataset, snapshots []zfs.Dataset) (oldest string, bytes int64) {
	points, count := record.ReadSavepoints(d), 0
	var own, others int64
	for _, s := range snapshots {
		_, name, _ := zfs.CutSnapshot(s.Name)
		if !points.Has(name) || !record.EndsWithVolume(s) {
			others += s.Bytes("used")
			continue
		}
		count++
		own += s.Bytes("used")
		if oldest == "" || name < oldest {
			oldest = name
		}
	}
	switch {
	case count == 0:
		return "", 0
	case count == len(snapshots): // without snapshots, a thick volume's data counts towards its reservation again
		return oldest, d.Bytes("usedbysnapshots") + min(d.Bytes("usedbydataset"), d.Bytes("usedbyrefreservation"))
	case count == 1:
		return oldest, own
	}
	return oldest, d.Bytes("usedbysnapshots") - others
}
