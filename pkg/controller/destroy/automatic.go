package destroy

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// destroyWithAutomatic destroys a dataset, unless it has other snapshots than automatic ones. A snapshot
// that is being sent counts as a dependent, so its volume becomes a tombstone until the next sweep.
func (ds *Destroyer) destroyWithAutomatic(ctx context.Context, r *record.Volume) error {
	name := r.Dataset.Name
	refusal := ds.cfg.ZFS.Destroy(ctx, name)
	if p := ds.pools.Find(r.ID.Pool); !errors.Is(refusal, zfs.ErrDependents) || p == nil || p.Index.HasDependents(r.IndexKey()) {
		return refusal
	}
	history, err := ds.cfg.ZFS.History(ctx, name)
	if err != nil {
		return err
	}
	var automatic []string
	for _, d := range history {
		switch of, short, isSnapshot := zfs.CutSnapshot(d.Name); {
		case isSnapshot && of == name && record.EndsWithVolume(d):
			automatic = append(automatic, short)
		case isSnapshot:
			return refusal
		}
	}
	if err := ds.cfg.ZFS.DestroySnapshots(ctx, name, automatic); errors.Is(err, zfs.ErrBusy) {
		return refusal
	} else if err != nil && !errors.Is(err, zfs.ErrNotExist) { // their creator may have destroyed them
		return err
	}
	return ds.cfg.ZFS.Destroy(ctx, name)
}

// DropScheduled frees the scheduled snapshots of a volume that only its dependents keep as a tombstone.
// It only logs a failure, because the snapshots end with the tombstone at the latest.
func (ds *Destroyer) DropScheduled(ctx context.Context, r *record.Volume, tombstone string) {
	if !r.HasHadPolicy() {
		return
	}
	history, err := ds.cfg.ZFS.History(ctx, tombstone)
	var names []string
	for _, d := range history {
		if of, short, _ := zfs.CutSnapshot(d.Name); of == tombstone && record.IsScheduled(short) && record.EndsWithVolume(d) {
			names = append(names, short)
		}
	}
	if err := errors.Join(err, ds.cfg.ZFS.DestroySnapshots(ctx, tombstone, names)); err != nil {
		ds.pools.Log(r.ID).WithError(err).Warn("cannot destroy the scheduled snapshots of a deleted volume")
	}
}
