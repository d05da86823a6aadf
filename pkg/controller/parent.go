package controller

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// checkParent returns an error if a new volume would inherit a property that makes it unusable.
// The error is not final, because an earlier call might have created the volume.
func (c creation) checkParent(ctx context.Context, p *pool.Pool) error {
	switch in, err := p.ReadInherited(ctx); {
	case err != nil:
		return fault.New(fault.Unavailable, "%w", err)
	case in.ReadOnly:
		return fault.New(fault.Unavailable, "cannot create volume %s: its parent has readonly=on; run `zfs set readonly=off %s`", c.id, p.Parent)
	case in.Zoned && c.Params.Kind() == volume.Filesystem:
		return fault.New(fault.Unavailable, "cannot create volume %s: its parent has zoned=on; run `zfs set zoned=off %s`", c.id, p.Parent)
	}
	return nil
}
