package controller

import (
	"context"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// checkMountOptions rejects a request whose mount options are invalid, because no node could
// mount the volume. It accepts the request if the volume already exists. Earlier versions
// did not check the options, and repeating a successful request must not fail.
func (c creation) checkMountOptions(ctx context.Context) error {
	var refusal error
	for _, capability := range c.request.Capabilities {
		if err := input.CheckMountOptions(input.MountOptions(capability.MountFlags...)); err != nil {
			refusal = fmt.Errorf("mount flags (mountOptions of a StorageClass): %w", err)
		}
	}
	if err := input.CheckMountOptions(input.MountOptions(c.Params.MountOptions)); err != nil {
		refusal = fmt.Errorf("parameter mountOptions is %q: %w", volume.Printable(c.Params.MountOptions), err)
	}
	if refusal == nil {
		return nil
	}
	return c.pools.Read("CreateVolume", c.id.Pool).Do(ctx, func(ctx context.Context) error {
		_, _, err := c.pools.Load(ctx, c.id, pool.OnlyUsable)
		if fault.Kind(err) == fault.NotFound {
			return refusal
		}
		return err
	})
}
