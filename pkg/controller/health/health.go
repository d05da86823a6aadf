package health

import (
	"context"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Health returns the current problems of a volume as conditions. The list is empty for a
// healthy volume. Health runs a single zfs command, regardless of the number of volumes.
//
// Health returns fault.NotFound if the volume does not exist. If the pool is unavailable,
// the answer depends on whether the volume existed when the pool was last listed. If it did,
// Health returns the pool's condition. Otherwise Health returns fault.Unavailable.
func (ob *Observer) Health(ctx context.Context, volumeID string) ([]volume.Condition, error) {
	id, err := ob.pools.ParseVolumeID(volumeID)
	if err != nil {
		return nil, err
	}
	p := ob.pools.Find(id.Pool)
	obs, outage, err := ob.ObservePool(ctx, p)
	if err != nil {
		return nil, err
	}
	if outage != nil {
		if !slices.Contains(p.KnownVolumes(), id) {
			return nil, fault.New(fault.Unavailable, "volume %s: %s", id, outage.Message)
		}
		return []volume.Condition{*outage}, nil
	}
	return op.Get(ctx, ob.pools.ReadVolume("ControllerGetVolumeHealth", id), func(ctx context.Context) ([]volume.Condition, error) {
		d, err := ob.cfg.ZFS.Get(ctx, p.Dataset(id.Component))
		if err != nil {
			return nil, pool.WrapError(err, "read volume %s", id)
		}
		rec, ours := record.Read(id, d)
		if !ours {
			return nil, record.ForeignDatasetError(id, d)
		}
		if rec.Err == nil {
			rec.Err = ob.pools.CheckUniqueUUID(ctx, rec) // report a duplicate UUID, as ListHealth does
		}
		obs.KeyMissing = func(string) bool { return d.KeyMissing() }
		if obs.Mounts, err = ob.cfg.Host.Mounts(ctx); err != nil {
			return nil, err
		}
		obs.export = func(protocol string) (export.Status, bool, error) {
			return ob.cfg.Exporters[protocol].Status(ctx, rec.ExportID)
		}
		obs.ready = func(protocol string) error { return ob.cfg.Exporters[protocol].Ready(ctx) }
		return ob.conditions(p, rec, obs)
	})
}

// ListHealth returns the unhealthy volumes, paginated like List. It runs two commands per
// pool.
func (ob *Observer) ListHealth(ctx context.Context, limit int, token string, only ...string) ([]report.Health, string, error) {
	if err := volume.CheckPage(limit, token, ob.pools.ParseVolumeID); err != nil {
		return nil, "", err
	}
	pools, err := ob.pools.Select(only)
	if err != nil {
		return nil, "", err
	}
	before := ob.publisher.ReadTables(ctx)
	var all []report.Health
	for _, p := range pools {
		list, err := ob.poolHealth(ctx, p, before)
		if err != nil {
			return nil, "", err
		}
		all = append(all, list...)
	}
	list, next := volume.Page(all, func(h report.Health) string { return h.VolumeID }, limit, token)
	return list, next, nil
}

// poolHealth returns the unhealthy volumes of one pool. The kernel's exports are read before
// and after the listing, so that a concurrent publish or unpublish is not reported as a
// problem.
func (ob *Observer) poolHealth(ctx context.Context, p *pool.Pool, before map[string]publish.Table) ([]report.Health, error) {
	obs, outage, err := ob.ObservePool(ctx, p)
	if err != nil {
		return nil, err
	}
	if outage != nil {
		known := p.KnownVolumes()
		if known == nil {
			return nil, fault.New(fault.Unavailable, "%s", outage.Message)
		}
		var all []report.Health
		for _, id := range known {
			all = append(all, report.Health{VolumeID: id.String(), Conditions: []volume.Condition{*outage}})
		}
		return all, nil
	}
	return op.Get(ctx, ob.pools.Read("ControllerListVolumeHealth", p.Name), func(ctx context.Context) ([]report.Health, error) {
		records, err := p.ListVolumes(ctx)
		if err != nil {
			return nil, err
		}
		keys, err := ob.cfg.Host.KeysMissing(ctx, p.Parent)
		if err != nil {
			return nil, pool.WrapParentError(p, err, "read the key states of pool %q", p.Name)
		}
		obs.KeyMissing = func(dataset string) bool { return keys[dataset] }
		if obs.Mounts, err = ob.cfg.Host.Mounts(ctx); err != nil {
			return nil, err
		}
		after := ob.publisher.ReadTables(ctx)
		var all []report.Health
		for _, rec := range records {
			list, err := ob.ConfirmedConditions(p, rec, obs, before, after)
			if err != nil {
				return nil, err
			}
			if len(list) > 0 {
				all = append(all, report.Health{VolumeID: rec.ID.String(), Conditions: list})
			}
		}
		return all, nil
	})
}
