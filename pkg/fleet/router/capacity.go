package router

import (
	"cmp"
	"context"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	driver "github.com/tarn-csi/tarn/pkg/csi"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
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
		return sumCapacity(list), nil
	}
	// The provisioner reads the capacities one after another, so do not call a host that is known to hang.
	space := r.space.of(d.pool)
	if p, err := r.hosts.Locate(d.pool); cmp.Or(err, d.checkSettings(p), space.err) == nil {
		ctx, cancel := context.WithTimeout(ctx, spaceTimeout)
		defer cancel()
		answer, err := csi.NewControllerClient(p.Host).GetCapacity(ctx, &csi.GetCapacityRequest{VolumeCapabilities: req.GetVolumeCapabilities(), Parameters: d.parametersFor(d.pool)})
		if status.Code(err) == codes.InvalidArgument || err == nil && d.isServedBy(p, space, caps) {
			return answer, err
		}
	}
	return &csi.GetCapacityResponse{}, nil
}

// isServedBy reports whether a named pool can serve parameters that its host has accepted.
func (d demand) isServedBy(p hosts.Pool, space reading, caps []volume.Capability) bool {
	var err error
	if d.variants, err = class.NewRules([]string{p.Name}, volume.Protocols(), "").Variants(d.parameters, nil, caps); err != nil {
		return true // a newer host can accept more values than this router
	}
	_, err = d.paramsIn(p, space.limits)
	return err == nil
}

func sumCapacity(list []candidate) *csi.GetCapacityResponse {
	sum := &csi.GetCapacityResponse{}
	for _, c := range list {
		// The scheduler compares a claim with the maximum, which keeps it from counting on the space of two pools.
		most := min(c.freeBytes, c.params.MaxSize(c.freeBytes))
		if most < c.leastBytes {
			continue
		}
		sum.AvailableCapacity += c.freeBytes
		sum.MinimumVolumeSize = wrapperspb.Int64(max(c.leastBytes, sum.GetMinimumVolumeSize().GetValue()))
		sum.MaximumVolumeSize = wrapperspb.Int64(max(most, sum.GetMaximumVolumeSize().GetValue()))
	}
	return sum
}
