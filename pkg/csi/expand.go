package csi

import (
	"context"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ControllerExpandVolume grows a volume, even while it is published. For every iSCSI volume,
// the response requests a node expansion. Even a raw block volume needs this step, because
// the node must rescan the disk.
func (s *Controller) ControllerExpandVolume(ctx context.Context, req *csi.ControllerExpandVolumeRequest) (*csi.ControllerExpandVolumeResponse, error) {
	if err := required("volume_id", req.GetVolumeId()); err != nil {
		return nil, err
	}
	if req.GetCapacityRange() == nil {
		return nil, fault.New(fault.Invalid, "capacity_range is missing")
	}
	r := provision.ExpandRequest{
		VolumeID: req.GetVolumeId(),
		Size: volume.Range{
			RequiredBytes: req.GetCapacityRange().GetRequiredBytes(),
			LimitBytes:    req.GetCapacityRange().GetLimitBytes(),
		},
	}
	if req.GetVolumeCapability() != nil {
		c, err := capability(req.GetVolumeCapability())
		if err != nil {
			return nil, err
		}
		r.Capability = &c
	}
	bytes, node, err := s.Volumes.Expand(ctx, r)
	if err != nil {
		return nil, err
	}
	return &csi.ControllerExpandVolumeResponse{CapacityBytes: bytes, NodeExpansionRequired: node}, nil
}
