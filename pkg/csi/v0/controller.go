package v0

import (
	"context"

	csi "github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/pkg/csi/page"
	csiv0 "github.com/tarn-csi/tarn/proto/csi/v0"
)

// Controller is the v1 controller that this package adapts. It has two extra methods for the
// calls that must behave differently in v0.
type Controller interface {
	csi.ControllerServer
	// UnpublishStrict is like ControllerUnpublishVolume, but returns fault.NotFound for an
	// unknown volume or node, as v0 requires.
	UnpublishStrict(context.Context, *csi.ControllerUnpublishVolumeRequest) (*csi.ControllerUnpublishVolumeResponse, error)
	// ListUnbounded is ListVolumes without a limit on the message size. The ID of
	// any entry is a valid starting token.
	ListUnbounded(context.Context, *csi.ListVolumesRequest) (*csi.ListVolumesResponse, error)
}

type controller struct {
	v1 Controller
}

// NewController returns the v0 Controller service of a v1 controller.
func NewController(v1 Controller) csiv0.ControllerServer {
	return &controller{v1: v1}
}

func (s *controller) CreateVolume(ctx context.Context, req *csiv0.CreateVolumeRequest) (*csiv0.CreateVolumeResponse, error) {
	answer, err := s.v1.CreateVolume(ctx, &csi.CreateVolumeRequest{
		Name:               req.GetName(),
		CapacityRange:      capacityRange(req.GetCapacityRange()),
		VolumeCapabilities: volumeCapabilities(req.GetVolumeCapabilities()),
		Parameters:         req.GetParameters(),
		Secrets:            req.GetControllerCreateSecrets(),
	})
	if err != nil {
		return nil, err
	}
	return &csiv0.CreateVolumeResponse{Volume: volume(answer.GetVolume())}, nil
}

func (s *controller) DeleteVolume(ctx context.Context, req *csiv0.DeleteVolumeRequest) (*csiv0.DeleteVolumeResponse, error) {
	_, err := s.v1.DeleteVolume(ctx, &csi.DeleteVolumeRequest{
		VolumeId: req.GetVolumeId(),
		Secrets:  req.GetControllerDeleteSecrets(),
	})
	if err != nil {
		return nil, err
	}
	return &csiv0.DeleteVolumeResponse{}, nil
}

func (s *controller) ControllerPublishVolume(ctx context.Context, req *csiv0.ControllerPublishVolumeRequest) (*csiv0.ControllerPublishVolumeResponse, error) {
	answer, err := s.v1.ControllerPublishVolume(ctx, &csi.ControllerPublishVolumeRequest{
		VolumeId:         req.GetVolumeId(),
		NodeId:           req.GetNodeId(),
		VolumeCapability: volumeCapability(req.GetVolumeCapability()),
		Readonly:         req.GetReadonly(),
		Secrets:          req.GetControllerPublishSecrets(),
		VolumeContext:    req.GetVolumeAttributes(),
	})
	if err != nil {
		return nil, err
	}
	return &csiv0.ControllerPublishVolumeResponse{PublishInfo: answer.GetPublishContext()}, nil
}

// ControllerUnpublishVolume calls UnpublishStrict.
func (s *controller) ControllerUnpublishVolume(ctx context.Context, req *csiv0.ControllerUnpublishVolumeRequest) (*csiv0.ControllerUnpublishVolumeResponse, error) {
	_, err := s.v1.UnpublishStrict(ctx, &csi.ControllerUnpublishVolumeRequest{
		VolumeId: req.GetVolumeId(),
		NodeId:   req.GetNodeId(),
		Secrets:  req.GetControllerUnpublishSecrets(),
	})
	if err != nil {
		return nil, err
	}
	return &csiv0.ControllerUnpublishVolumeResponse{}, nil
}

// ValidateVolumeCapabilities sets Supported if the v1 server confirms the capabilities. If
// Supported is false, the response always contains an explanation.
func (s *controller) ValidateVolumeCapabilities(ctx context.Context, req *csiv0.ValidateVolumeCapabilitiesRequest) (*csiv0.ValidateVolumeCapabilitiesResponse, error) {
	answer, err := s.v1.ValidateVolumeCapabilities(ctx, &csi.ValidateVolumeCapabilitiesRequest{
		VolumeId:           req.GetVolumeId(),
		VolumeContext:      req.GetVolumeAttributes(),
		VolumeCapabilities: volumeCapabilities(req.GetVolumeCapabilities()),
	})
	if err != nil {
		return nil, err
	}
	if answer.GetConfirmed() != nil {
		return &csiv0.ValidateVolumeCapabilitiesResponse{Supported: true}, nil
	}
	message := answer.GetMessage()
	if message == "" {
		message = "the volume does not support all of these capabilities"
	}
	return &csiv0.ValidateVolumeCapabilitiesResponse{Message: message}, nil
}

func (s *controller) ListVolumes(ctx context.Context, req *csiv0.ListVolumesRequest) (*csiv0.ListVolumesResponse, error) {
	answer, err := s.v1.ListUnbounded(ctx, &csi.ListVolumesRequest{
		MaxEntries:    req.GetMaxEntries(),
		StartingToken: req.GetStartingToken(),
	})
	if err != nil {
		return nil, err
	}
	entries := make([]*csiv0.ListVolumesResponse_Entry, 0, len(answer.GetEntries()))
	for _, entry := range answer.GetEntries() {
		entries = append(entries, &csiv0.ListVolumesResponse_Entry{Volume: volume(entry.GetVolume())})
	}
	entries, next := page.Fit(entries, answer.GetNextToken(), func(e *csiv0.ListVolumesResponse_Entry) string { return e.GetVolume().GetId() })
	return &csiv0.ListVolumesResponse{Entries: entries, NextToken: next}, nil
}

func (s *controller) GetCapacity(ctx context.Context, req *csiv0.GetCapacityRequest) (*csiv0.GetCapacityResponse, error) {
	caps := volumeCapabilities(req.GetVolumeCapabilities())
	for _, c := range caps {
		// The v1 server would accept UNKNOWN as "any access mode", but v0 clients have no such
		// convention. Remove the access mode, so that the v1 server rejects the request.
		if c != nil && c.GetAccessMode().GetMode() == csi.VolumeCapability_AccessMode_UNKNOWN {
			c.AccessMode = nil
		}
	}
	answer, err := s.v1.GetCapacity(ctx, &csi.GetCapacityRequest{
		VolumeCapabilities: caps,
		Parameters:         req.GetParameters(),
	})
	if err != nil {
		return nil, err
	}
	return &csiv0.GetCapacityResponse{AvailableCapacity: answer.GetAvailableCapacity()}, nil
}

func (s *controller) ControllerGetCapabilities(ctx context.Context, _ *csiv0.ControllerGetCapabilitiesRequest) (*csiv0.ControllerGetCapabilitiesResponse, error) {
	answer, err := s.v1.ControllerGetCapabilities(ctx, &csi.ControllerGetCapabilitiesRequest{})
	if err != nil {
		return nil, err
	}
	return &csiv0.ControllerGetCapabilitiesResponse{Capabilities: controllerCapabilities(answer.GetCapabilities())}, nil
}
