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
	return op.Get(ctx, pr.pools.ReadVolume("ValidateVolumeCapabilities", id), func(ctx context.Context) (string, error) {
		_, rec, err := pr.pools.Load(ctx, id, pool.OnlyUsable)
		if err != nil {
			return "", err
		}
		err = class.CheckCapabilities(rec.Params.Protocol, caps)
		if err == nil {
			_, err = class.ParseMutable(rec.Params.Protocol, mutable)
		}
		if err == nil {
			_, _, err = pr.changePolicy(rec, mutable)
		}
		if err != nil {
			return err.Error(), nil //nolint:nilerr // the explanation is the result
		}
		return "", nil
	})
}
