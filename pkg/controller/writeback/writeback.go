package writeback

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// A raise is a tenth of the volume's size, within these limits. In a crowded pool, it can shrink to leastBytes.
	minRaiseBytes, maxRaiseBytes, leastBytes = 64 << 20, 1 << 30, 4 << 20
	// fullBytes is the available space below which a dataset counts as full.
	fullBytes = 1 << 20
)

// Saver saves the writes that a full dataset keeps only in memory.
type Saver struct {
	ZFS   pool.ZFS
	Pools *pool.Set
	Room  *room.Guard
}

// Save writes a filesystem's pages to the pool, after its last local writer has gone. flush is fence.Fence.Flush for it.
// If the pages do not fit, Save records the loss and succeeds, because keeping the volume attached would not save them.
func (s Saver) Save(ctx context.Context, p *pool.Pool, r *record.Volume, flush func() (wasRefused bool, err error)) error {
	v := dataset{s, p, r, flush}
	space, isStuck, err := v.flushAndMeasure(ctx)
	if err != nil || !isStuck {
		return err
	}
	if isStuck, err = v.flushWithRoom(ctx, space); err != nil || !isStuck {
		return err
	}
	return v.recordLoss(ctx)
}

// dataset is one call of Save.
type dataset struct {
	Saver
	pool   *pool.Pool
	volume *record.Volume
	flush  func() (wasRefused bool, err error)
}

// flushAndMeasure reports whether pages remain. A refusal alone does not prove that, because it can concern another dataset.
func (d dataset) flushAndMeasure(ctx context.Context) (space zfs.Space, isStuck bool, _ error) {
	if wasRefused, err := d.flush(); err != nil || !wasRefused {
		return space, false, err
	}
	space, err := d.ZFS.Space(ctx, d.volume.Dataset.Name)
	return space, space.AvailableBytes < fullBytes, pool.WrapError(err, "read the free space of volume %s", d.volume.ID)
}

// flushWithRoom gets space from the pool, and flushes again. If only the pool was full, the quota stays.
func (d dataset) flushWithRoom(ctx context.Context, space zfs.Space) (isStuck bool, _ error) {
	quota, referenced := space.RefquotaBytes, space.ReferencedBytes
	isAtQuota := quota > 0 && quota-referenced < fullBytes
	if isAtQuota && d.volume.HasRaisedQuota(quota) {
		return true, nil
	}
	lease, bytes, err := d.lease(ctx, min(max(quota/10, minRaiseBytes), maxRaiseBytes))
	if err == nil {
		defer lease.End()
		if isAtQuota { // the last transaction group has often exceeded it
			err = d.raise(ctx, record.QuotaRaise{FromBytes: quota, ToBytes: max(quota, referenced) + bytes})
		}
	}
	if errors.Is(err, fault.Exhausted) || errors.Is(err, zfs.ErrNoSpace) {
		d.Pools.Log(d.volume.ID).WithError(err).Warn("cannot make room for mapped writes")
		return true, nil
	} else if err != nil {
		return true, err
	}
	_, isStuck, err = d.flushAndMeasure(ctx)
	return isStuck, err
}

// lease returns the largest share of the given bytes that the pool admits.
func (d dataset) lease(ctx context.Context, bytes int64) (*room.Lease, int64, error) {
	for ; ; bytes /= 4 {
		_, lease, err := d.Room.Begin(ctx, room.Job{Pool: d.pool, Bytes: bytes})
		if !errors.Is(err, fault.Exhausted) || bytes/4 < leastBytes {
			return lease, bytes, err
		}
	}
}

// raise stores its record first, so that a retry cannot raise the quota twice.
func (d dataset) raise(ctx context.Context, raise record.QuotaRaise) error {
	name := d.volume.Dataset.Name
	list, err := d.volume.QuotaRaiseSettings(raise)
	if err == nil {
		err = d.ZFS.SetAll(ctx, name, list)
	}
	if err == nil {
		err = d.ZFS.Set(ctx, name, zfs.Setting{Name: "refquota", Value: strconv.FormatInt(raise.ToBytes, 10)})
	}
	if err != nil {
		return pool.WrapError(err, "raise the quota of volume %s", d.volume.ID)
	}
	d.Pools.Log(d.volume.ID).WithField("size", volume.Size(raise.ToBytes).Rounded()).Warn("raised the quota of a full volume to save its mapped writes")
	return nil
}

// recordLoss only logs that the pool has no room for the record, because a full pool must not keep a volume on its node.
func (d dataset) recordLoss(ctx context.Context) error {
	log := d.Pools.Log(d.volume.ID)
	log.Error("cannot save the mapped writes of a full volume")
	err := d.ZFS.Set(ctx, d.volume.Dataset.Name, record.UnsavedWritesSetting(time.Now()))
	if errors.Is(err, zfs.ErrNoSpace) {
		log.WithError(err).Error("cannot record the unsaved writes")
		return nil
	}
	return pool.WrapError(err, "record the unsaved writes of volume %s", d.volume.ID)
}
