package provision

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/volume"
)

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
		return n + pr.bin.State(p).FreeableBytes, pool.WrapParentError(p, err, "read the available space of dataset %s", p.Parent)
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
