package controller

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// List returns one page of volumes and the token for the next page. The listing covers all
// pools and is sorted by id. A limit of zero means no limit. A token remains valid when
// volumes are deleted. An invalid token results in fault.Aborted.
func (s *Service) List(ctx context.Context, limit int, token string) ([]volume.Volume, string, error) {
	if err := volume.CheckPage(limit, token, s.pools.ParseVolumeID); err != nil {
		return nil, "", err
	}
	var all []volume.Volume
	for _, p := range s.pools.All() {
		if err := p.Err(); err != nil {
			return nil, "", err
		}
		records, err := op.Get(ctx, s.pools.Read("list", p.Name), func(ctx context.Context) ([]*record.Volume, error) { return p.ListVolumes(ctx) })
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
func (s *Service) Get(ctx context.Context, volumeID string) (volume.Volume, error) {
	id, err := s.pools.ParseVolumeID(volumeID)
	if err != nil {
		return volume.Volume{}, err
	}
	return op.Get(ctx, s.pools.Read("ControllerGetVolume", id.Pool), func(ctx context.Context) (volume.Volume, error) {
		_, r, err := s.pools.Load(ctx, id, pool.AnyState)
		if err != nil {
			return volume.Volume{}, err
		}
		return r.Describe(), nil
	})
}

// Validate checks whether a volume supports the given capabilities and mutable parameters.
// It returns "" if they are supported, and otherwise an explanation. It returns
// fault.NotFound if the volume does not exist.
func (s *Service) Validate(ctx context.Context, volumeID string, caps []volume.Capability, mutable map[string]string) (string, error) {
	id, err := s.pools.ParseVolumeID(volumeID)
	if err != nil {
		return "", err
	}
	if len(caps) == 0 {
		return "", fault.New(fault.Invalid, "no volume capability is given")
	}
	return op.Get(ctx, s.pools.Read("ValidateVolumeCapabilities", id.Pool), func(ctx context.Context) (string, error) {
		_, rec, err := s.pools.Load(ctx, id, pool.OnlyUsable)
		if err != nil {
			return "", err
		}
		err = class.CheckCapabilities(rec.Params.Protocol, caps)
		if err == nil {
			_, err = class.ParseMutable(rec.Params.Protocol, mutable)
		}
		if err != nil {
			return err.Error(), nil //nolint:nilerr // the explanation is the result
		}
		return "", nil
	})
}

// Capacity returns the available space, the minimum volume size and the maximum volume size,
// all in bytes. The minimum depends on the filesystem type. That type comes from caps, or
// from the parameters if caps specifies no type. For thick volumes, the maximum is limited
// by the available space. The space that the trash can free counts as available.
func (s *Service) Capacity(ctx context.Context, parameters map[string]string, caps []volume.Capability) (available, least, most int64, err error) {
	if parameters, err = class.Normalize(parameters, class.KnownParameters()); err != nil {
		return 0, 0, 0, err
	}
	allowed, err := s.rules.Variants(parameters, nil, caps)
	if err != nil {
		return 0, 0, 0, err
	}
	params := allowed[0].Params
	p, err := s.pools.Usable(params.Pool)
	if err != nil {
		return 0, 0, 0, err
	}
	bytes, err := op.Get(ctx, s.pools.Read("GetCapacity", params.Pool), func(ctx context.Context) (int64, error) {
		n, err := s.cfg.Host.Available(ctx, p.Parent)
		return n + s.reclaimer.Trash(p).FreeableBytes, pool.WrapParentError(err, "read the available space of dataset %s", p.Parent)
	})
	if err != nil {
		s.cfg.Log.WithError(err).WithField("pool", params.Pool).Error("cannot read the pool's capacity")
		return 0, 0, 0, err
	}
	if len(caps) == 0 {
		caps = []volume.Capability{{Type: volume.Mount}}
	}
	least, _ = params.MinSize(caps)
	return bytes, least, params.MaxSize(bytes), nil
}
