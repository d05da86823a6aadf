package provision

import (
	"context"
	"strconv"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// demand describes a new volume in enough detail to compute the space that its creation needs.
type demand struct {
	params class.Params
	bytes  int64
	// source is nil for an empty volume.
	source *origin
}

// needs returns the most space that the creation takes from each pool at any moment.
func (c creation) needs(ctx context.Context) (trash.SpaceNeeds, error) {
	d, p := c.attempt.demand, c.pools.Find(c.id.Pool)
	reserved, err := reservedBytes(ctx, c.cfg.Host, p, d.params, d.bytes)
	needs := trash.SpaceNeeds{p: reserved}
	if d.source == nil {
		return needs, err
	}
	if d.params.Full {
		// The received snapshot holds the data, so the reservation does not cover the data yet.
		needs[p] += d.source.data * max(class.ParseBytes(d.params.ZFS["copies"]), 1)
	}
	if d.source.snapshotBytes > 0 {
		needs[c.pools.Find(d.source.pool)] += d.source.snapshotBytes
	}
	return needs, err
}

// reservedBytes returns the reservation of a volume with the given size in pool p.
func reservedBytes(ctx context.Context, host pool.Host, p *pool.Pool, params class.Params, bytes int64) (int64, error) {
	if params.Thin || params.Kind() != volume.Disk {
		return params.Reservation(bytes), nil
	}
	spec := zfs.Spec{
		Name: p.Dataset(".dry-run"), VolumeBytes: bytes,
		Properties: []zfs.Setting{{Name: "volblocksize", Value: strconv.FormatInt(params.BlockBytes(), 10)}},
	}
	reserved, err := host.ZvolReservation(ctx, spec)
	return reserved, pool.WrapError(err, "compute the reservation of a zvol in pool %q", p.Name)
}

// runWithRoom calls run, and evicts deleted volumes if the new volume needs their space.
func (c creation) runWithRoom(ctx context.Context) (v volume.Volume, err error) {
	err = c.bin.WithRoom(ctx, func() (err error) {
		*c.attempt = attempt{}
		v, err = c.run(ctx)
		if resume := c.attempt.resumeEvictions; resume != nil {
			resume()
		}
		return err
	}, c.needs)
	return v, err
}

// spareTrashIfOversized keeps the trash during a full copy that would not fit even without the
// trash. Such a copy would use up the headroom and empty the trash before it fails. The copy still
// runs, because compression can make it smaller than its source.
func (c creation) spareTrashIfOversized(ctx context.Context, p *pool.Pool) error {
	if !trash.HasVolumes(p) {
		return nil
	}
	needs, err := c.needs(ctx)
	if err != nil {
		return err
	}
	fits, err := c.bin.CouldFit(ctx, needs)
	if err == nil && !fits {
		c.attempt.resumeEvictions = c.bin.PauseEvictions(p)
	}
	return err
}
