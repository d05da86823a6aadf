package provision

import (
	"context"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// withProtocol returns a copy of c that uses the given protocol. If the request does not
// allow that protocol, c is returned unchanged. Callers use it to match a content source or
// an existing volume.
func (c creation) withProtocol(protocol string) creation {
	for _, v := range c.allowed {
		if v.Params.Protocol == protocol {
			c.Variant = v
			c.caps = class.CanonicalCaps(v.Params, c.request.Capabilities)
		}
	}
	return c
}

// checkMountOptions rejects a request whose mount options are invalid, because no node could
// mount the volume. It accepts the request if the volume already exists. Earlier versions
// did not check the options, and repeating a successful request must not fail.
func (c creation) checkMountOptions(ctx context.Context) error {
	return c.unlessExisting(ctx, c.request.CheckMountOptions(c.Params))
}

// CheckMountOptions refuses the options of the request and of p that no node would accept.
func (r CreateRequest) CheckMountOptions(p class.Params) (refusal error) {
	for _, capability := range r.Capabilities {
		if err := input.CheckMountOptions(input.MountOptions(capability.MountFlags...)); err != nil {
			refusal = fmt.Errorf("mount flags (mountOptions of a StorageClass): %w", err)
		}
	}
	if err := input.CheckMountOptions(input.MountOptions(p.MountOptions)); err != nil {
		refusal = fmt.Errorf("parameter mountOptions is %q: %w", volume.Printable(p.MountOptions), err)
	}
	return refusal
}

// unlessExisting returns refusal, which can be nil, unless the volume exists.
func (c creation) unlessExisting(ctx context.Context, refusal error) error {
	if refusal == nil {
		return nil
	}
	return c.pools.ReadVolume("CreateVolume", c.id).Do(ctx, func(ctx context.Context) error {
		_, _, err := c.pools.Load(ctx, c.id, pool.OnlyUsable)
		if fault.Kind(err) == fault.NotFound {
			return refusal
		}
		return err
	})
}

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

// warnOfIneffective logs the results of class.IneffectiveProperties. CSI has no way to return a
// warning.
func (pr *Provisioner) warnOfIneffective(id volume.ID, properties map[string]string, encrypted bool) {
	for _, cause := range class.IneffectiveProperties(properties, encrypted) {
		pr.pools.Log(id).WithField("cause", cause).Warn("ZFS does not apply a parameter as given")
	}
}
