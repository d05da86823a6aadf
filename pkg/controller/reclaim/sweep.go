package reclaim

import (
	"context"
	"errors"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// isSnapshotNeeded reports whether a linked clone or an unfinished copy still depends on the
// snapshot h. The copy can be in any pool.
func (rc *Reclaimer) isSnapshotNeeded(p *pool.Pool, h record.HiddenSnapshot) bool {
	_, name, _ := zfs.CutSnapshot(h.Name)
	if strings.HasPrefix(name, record.CopyPrefix) {
		for _, other := range rc.pools.All() {
			if other.Index.IsNeededByCopy(name) {
				return true
			}
		}
	}
	return strings.HasPrefix(name, record.ClonePrefix) && p.Index.IsClone(h.UUID())
}

// Sweep destroys the datasets of deleted volumes once nothing depends on them. It also destroys
// internal snapshots that remain after an interrupted call. Failures are logged, and the next
// reconcile retries. hidden lists the pool's hidden snapshots. changed is false if no tombstone
// has gained or lost a dependent since the previous sweep.
func (rc *Reclaimer) Sweep(ctx context.Context, p *pool.Pool, hidden []record.HiddenSnapshot, changed bool) {
	listed := map[string]bool{}
	for _, h := range hidden {
		listed[h.UUID()] = true
		if rc.isSnapshotNeeded(p, h) || p.Index.IsDeferred(h.UUID()) {
			continue
		}
		err := rc.destroyHidden(ctx, p, h)
		if !errors.Is(err, fault.Busy) && rc.logOnce.IsNewError(h.Name, err) {
			rc.pools.Log(h.Volume).WithError(err).WithField("snapshot", h.Name).Warn("cannot destroy hidden snapshot, will retry")
		}
	}
	p.Index.PruneDeferred(listed)
	rc.bin.Clean(ctx, p, changed)
	if err := rc.destroyer.CleanTombstones(ctx, p, changed); rc.logOnce.IsNewError("tombstones "+p.Name, err) {
		rc.cfg.Log.WithError(err).WithField("pool", p.Name).Warn("cannot list snapshots of tombstones")
	}
}

// destroyHidden marks an internal snapshot for deferred destruction. It locks the volume, so
// that no CreateVolume call can clone the snapshot at the same time.
func (rc *Reclaimer) destroyHidden(ctx context.Context, p *pool.Pool, h record.HiddenSnapshot) error {
	return rc.pools.Background("destroy hidden snapshot", p.Name, h.Volume.String()).Do(ctx, func(ctx context.Context) error {
		if rc.isSnapshotNeeded(p, h) {
			return nil
		}
		err := rc.cfg.ZFS.DestroyDeferred(ctx, h.Name)
		if errors.Is(err, zfs.ErrNotExist) || errors.Is(err, zfs.ErrNoParent) {
			return nil // the snapshot was already destroyed, or its volume was renamed
		}
		// Record the snapshot as handled, so that later sweeps skip it. Do not record the temporary
		// snapshot of a copy: a retry of the copy creates a new snapshot with the same name, and
		// sweeps must not skip that one.
		if err == nil && !strings.Contains(h.Name, "@"+record.CopyPrefix) {
			p.Index.MarkDeferred(h.UUID())
		}
		return err
	})
}
