package health

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// List returns one page of volumes and the token for the next page. The listing covers all
// pools, or only the named ones, and is sorted by ID.
// A limit of zero means no limit. A token remains valid when
// volumes are deleted. An invalid token results in fault.Aborted.
func (ob *Observer) List(ctx context.Context, limit int, token string, only ...string) ([]volume.Volume, string, error) {
	if err := volume.CheckPage(limit, token, ob.pools.ParseVolumeID); err != nil {
		return nil, "", err
	}
	pools, err := ob.pools.Select(only)
	if err != nil {
		return nil, "", err
	}
	var all []volume.Volume
	for _, p := range pools {
		if err := p.Err(); err != nil {
			return nil, "", err
		}
		records, err := op.Get(ctx, ob.pools.Read("list", p.Name), func(ctx context.Context) ([]*record.Volume, error) { return p.ListVolumes(ctx) })
		if err != nil {
			return nil, "", err
		}
		for _, r := range records {
			all = append(all, r.Describe())
		}
	}
	list, next := volume.Page(all, func(v volume.Volume) string { return v.ID }, limit, token)
	return list, next, nil
}

// Get returns a volume, even if its properties are invalid. It returns fault.NotFound if the
// volume does not exist.
func (ob *Observer) Get(ctx context.Context, volumeID string) (volume.Volume, error) {
	id, err := ob.pools.ParseVolumeID(volumeID)
	if err != nil {
		return volume.Volume{}, err
	}
	return op.Get(ctx, ob.pools.ReadVolume("ControllerGetVolume", id), func(ctx context.Context) (volume.Volume, error) {
		_, r, err := ob.pools.Load(ctx, id, pool.AnyState)
		if err != nil {
			return volume.Volume{}, err
		}
		return r.Describe(), nil
	})
}
