package provision

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Validate checks whether a volume supports the given capabilities and mutable parameters.
// It returns "" if they are supported, and otherwise an explanation. It returns
// fault.NotFound if the volume does not exist.
func (pr *Provisioner) Validate(ctx context.Context, volumeID string, caps []volume.Capability, mutable map[string]string) (string, error) {
	id, err := pr.pools.ParseVolumeID(volumeID)
	if err != nil {
		return "", err
	}
	if len(caps) == 0 {
		return "", fault.New(fault.Invalid, "no volume capability is given")
	}
	return op.Get(ctx, pr.pools.Read("ValidateVolumeCapabilities", id.Pool), func(ctx context.Context) (string, error) {
		_, rec, err := pr.pools.Load(ctx, id, pool.OnlyUsable)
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
func (pr *Provisioner) Capacity(ctx context.Context, parameters map[string]string, caps []volume.Capability) (available, least, most int64, err error) {
	if parameters, err = class.Normalize(parameters, class.KnownParameters()); err != nil {
		return 0, 0, 0, err
	}
	allowed, err := pr.rules.Variants(parameters, nil, caps)
	if err != nil {
		return 0, 0, 0, err
	}
	params := allowed[0].Params
	p, err := pr.pools.Usable(params.Pool)
	if err != nil {
		return 0, 0, 0, err
	}
	bytes, err := op.Get(ctx, pr.pools.Read("GetCapacity", params.Pool), func(ctx context.Context) (int64, error) {
		n, err := pr.cfg.Host.Available(ctx, p.Parent)
		return n + pr.bin.State(p).FreeableBytes, pool.WrapParentError(err, "read the available space of dataset %s", p.Parent)
	})
	if err != nil {
		pr.cfg.Log.WithError(err).WithField("pool", params.Pool).Error("cannot read the pool's capacity")
		return 0, 0, 0, err
	}
	if len(caps) == 0 {
		caps = []volume.Capability{{Type: volume.Mount}}
	}
	least, _ = params.MinSize(caps)
	return bytes, least, params.MaxSize(bytes), nil
}
