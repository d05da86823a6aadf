package trash

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Rebind describes the rebind for which Save keeps a volume's state.
type Rebind struct {
	// To is the volume's next ID.
	To volume.ID
	// Keep is the parameter keepDeleted, or zero.
	Keep time.Duration
	// GrowthBytes is the space that the volume will reserve for a larger request.
	GrowthBytes int64
}

// Save takes the savepoint of a live volume, unless an earlier try of the rebind has taken it. If the snapshot does not
// fit, Save succeeds and stores the cause in the volume's record.Saving. The caller must have locked the volume.
func (b *Bin) Save(ctx context.Context, p *pool.Pool, r *record.Volume, rebind Rebind) error {
	return pool.WrapError(b.save(ctx, p, r, rebind), "keep the state of volume %s before its rebind", r.ID)
}

func (b *Bin) save(ctx context.Context, p *pool.Pool, r *record.Volume, rebind Rebind) error {
	d, err := b.cfg.ZFS.Get(ctx, r.Dataset.Name) // a restore from the trash has changed the reservation
	if err != nil {
		return err
	}
	points := record.ReadSavepoints(d)
	if last := points.Last; last.Volume == rebind.To.Component && last.Failure == "" {
		if _, err := b.cfg.ZFS.Lookup(ctx, d.Name+"@"+last.Savepoint.Name()); !errors.Is(err, zfs.ErrNotExist) {
			return err
		}
		points = points.Without(last.Savepoint.Name())
	}
	if d.Bytes("refreservation") > 0 { // simultaneous rebinds would all count on the same free space
		sem := b.saving[zfs.PoolOf(p.Parent)]
		if err := sem.Acquire(ctx, 1); err != nil {
			return err
		}
		defer sem.Release(1)
	}
	permit, failure, err := b.admitSavepoint(ctx, p, d, points, rebind.GrowthBytes)
	if failure == "" && err == nil {
		if err = b.takeSavepoint(ctx, p, permit, d, points, rebind); errors.Is(err, zfs.ErrNoSpace) {
			failure, err = "a quota or a snapshot_limit of pool "+p.Name+" leaves no room for a snapshot", nil
		}
	}
	if failure == "" || err != nil {
		return err
	}
	b.pools.Log(r.ID).WithField("cause", failure).Warn("rebinding a volume without a snapshot")
	points.Last = record.Saving{Volume: rebind.To.Component, Failure: failure}
	return b.storeSavepoints(ctx, d.Name, points)
}

// admitSavepoint returns the permit for a further savepoint, or the reason why it does not fit.
func (b *Bin) admitSavepoint(ctx context.Context, p *pool.Pool, d zfs.Dataset, points record.Savepoints, growthBytes int64) (_ room.Permit, failure string, _ error) {
	if len(points.Kept) >= record.MaxSavepoints {
		return room.Permit{}, fmt.Sprintf("the volume already has the snapshots of %d rebinds", len(points.Kept)), nil
	}
	req := room.SnapshotRequest{Purpose: room.ForSavepoint, Pool: p, Datasets: []zfs.Dataset{d}, LaterBytes: growthBytes}
	for _, other := range guardedVolumes(p) {
		if !other.Params.Thin { // its claim needs the reservation back
			req.LaterBytes += max(0, other.SizeBytes-other.Dataset.Bytes("referenced"))
		}
	}
	permit, err := b.guard.AdmitSnapshots(ctx, req)
	if s := permit.Shortage(d.Name); s != nil {
		failure = fmt.Sprintf("a snapshot needs %s of free space, but pool %s has %s", volume.Size(s.WantedBytes()).Rounded(), p.Name, volume.Size(max(0, s.FreeBytes)).Rounded())
	}
	return permit, failure, err
}

// takeSavepoint stores the entry first, because a snapshot without one would never expire.
func (b *Bin) takeSavepoint(ctx context.Context, p *pool.Pool, permit room.Permit, d zfs.Dataset, points record.Savepoints, rebind Rebind) error {
	point := record.Savepoint{At: time.Now().UTC().Truncate(time.Second)}
	for ; ; point.At = point.At.Add(time.Second) { // a schedule or another rebind can have used this second
		_, err := b.cfg.ZFS.Lookup(ctx, d.Name+"@"+point.Name())
		if errors.Is(err, zfs.ErrNotExist) {
			break
		}
		if err != nil {
			return err
		}
	}
	point.Until = point.At.Add(rebind.Keep)
	if rebind.Keep == 0 {
		point.Until = point.At.Add(volume.DefaultKeepDeleted)
	}
	points.Kept, points.Last = slices.Concat(points.Without(point.Name()).Kept, []record.Savepoint{point}), record.Saving{Volume: rebind.To.Component, Savepoint: point}
	if err := b.storeSavepoints(ctx, d.Name, points); err != nil {
		return err
	}
	b.trashes[p].hasSaved.Store(true)
	return permit.Take(ctx, b.cfg.ZFS, d.Name+"@"+point.Name())
}

func (b *Bin) storeSavepoints(ctx context.Context, dataset string, points record.Savepoints) error {
	s, err := points.Setting()
	if err != nil {
		return err
	}
	return b.cfg.ZFS.Set(ctx, dataset, s)
}
