package csi

import (
	"context"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/pkg/csi/page"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ControllerGetVolumeHealth returns a volume's health problems on the storage host.
func (s *Controller) ControllerGetVolumeHealth(ctx context.Context, req *csi.ControllerGetVolumeHealthRequest) (*csi.ControllerGetVolumeHealthResponse, error) {
	if err := required("volume_id", req.GetVolumeId()); err != nil {
		return nil, err
	}
	list, err := s.Volumes.Health(ctx, req.GetVolumeId())
	if err != nil {
		return nil, err
	}
	return &csi.ControllerGetVolumeHealthResponse{VolumeHealth: healthMessage(req.GetVolumeId(), list)}, nil
}

// ControllerListVolumeHealth lists the volumes that have health problems.
func (s *Controller) ControllerListVolumeHealth(ctx context.Context, req *csi.ControllerListVolumeHealthRequest) (*csi.ControllerListVolumeHealthResponse, error) {
	list, next, err := s.Volumes.ListHealth(ctx, int(req.GetMaxEntries()), req.GetStartingToken(), page.Pools(ctx)...)
	if err != nil {
		return nil, err
	}
	r := &csi.ControllerListVolumeHealthResponse{NextToken: next}
	for _, h := range list {
		r.Entries = append(r.Entries, healthMessage(h.VolumeID, h.Conditions))
	}
	r.Entries, r.NextToken = page.Fit(r.Entries, r.NextToken, (*csi.VolumeHealth).GetVolumeId)
	return r, nil
}

func healthMessage(id string, list []volume.Condition) *csi.VolumeHealth {
	h := &csi.VolumeHealth{VolumeId: id}
	for _, c := range list {
		h.HealthStatuses = append(h.HealthStatuses, &csi.VolumeHealth_VolumeHealthEntry{
			Status: healthType[c.Severity], Reason: c.Reason, Message: c.Message,
		})
	}
	return h
}

var healthType = map[volume.Severity]csi.VolumeHealthErrorType{
	volume.Degraded:     csi.VolumeHealthErrorType_DEGRADED,
	volume.Inaccessible: csi.VolumeHealthErrorType_INACCESSIBLE,
}
