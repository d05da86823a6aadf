package router

import (
	"cmp"
	"context"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/protobuf/types/known/wrapperspb"

	driver "github.com/tarn-csi/tarn/pkg/csi"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// GetCapacity returns the free space of the pools that could take a new volume. Without such a pool it
// returns zero, because external-provisioner keeps the old figure after an error.
func (r *Router) GetCapacity(ctx context.Context, req *csi.GetCapacityRequest) (*csi.GetCapacityResponse, error) {
	caps, err := driver.CapacityCapabilities(req.GetVolumeCapabilities())
	if err != nil {
		return nil, err
	}
	d, err := r.parseDemand(req.GetParameters(), nil, caps, req.GetAccessibleTopology())
	if err != nil {
		return nil, err
	}
	if d.pool == "" {
		list, _ := r.candidates(d, r.matching(d)) // the error only explains an empty list
		return sumCapacity(list, caps), nil
	}
	// The provisioner reads the capacities one after another, so do not call a host that is known to hang.
	if p, err := r.hosts.Locate(d.pool); cmp.Or(err, d.checkSettings(p), r.space.of(d.pool).err) == nil {
		ctx, cancel := context.WithTimeout(ctx, spaceTimeout)
		defer cancel()
		return csi.NewControllerClient(p.Host).GetCapacity(ctx, &csi.GetCapacityRequest{VolumeCapabilities: req.GetVolumeCapabilities(), Parameters: d.parametersFor(d.pool)})
	}
	return &csi.GetCapacityResponse{}, nil
}

func sumCapacity(list []candidate, caps []volume.Capability) *csi.GetCapacityResponse {
	sum := &csi.GetCapacityResponse{}
	if len(caps) == 0 {
		caps = []volume.Capability{{Type: volume.Mount}}
	}
	for _, c := range list {
		least, _ := c.params.MinSize(caps)
		// The scheduler compares a claim with the maximum, which keeps it from counting on the space of two pools.
		most := min(c.freeBytes, c.params.MaxSize(c.freeBytes))
		sum.AvailableCapacity += c.freeBytes
		sum.MinimumVolumeSize = wrapperspb.Int64(max(least, sum.GetMinimumVolumeSize().GetValue()))
		sum.MaximumVolumeSize = wrapperspb.Int64(max(most, sum.GetMaximumVolumeSize().GetValue()))
	}
	return sum
}
