package csi

import (
	"context"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/csi/page"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Controller serves the csi.v1 Controller service.
type Controller struct {
	csi.UnimplementedControllerServer
	Volumes *controller.Service
	// Source adds the backups to a rebind. It can be nil.
	Source *source.Host
}

// ControllerGetCapabilities returns the supported controller capabilities.
func (s *Controller) ControllerGetCapabilities(context.Context, *csi.ControllerGetCapabilitiesRequest) (*csi.ControllerGetCapabilitiesResponse, error) {
	r := &csi.ControllerGetCapabilitiesResponse{}
	for _, t := range []csi.ControllerServiceCapability_RPC_Type{
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME,
		csi.ControllerServiceCapability_RPC_PUBLISH_UNPUBLISH_VOLUME,
		csi.ControllerServiceCapability_RPC_LIST_VOLUMES,
		csi.ControllerServiceCapability_RPC_GET_CAPACITY,
		csi.ControllerServiceCapability_RPC_PUBLISH_READONLY,
		csi.ControllerServiceCapability_RPC_EXPAND_VOLUME,
		csi.ControllerServiceCapability_RPC_LIST_VOLUMES_PUBLISHED_NODES,
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_SNAPSHOT,
		csi.ControllerServiceCapability_RPC_LIST_SNAPSHOTS,
		csi.ControllerServiceCapability_RPC_GET_SNAPSHOT,
		csi.ControllerServiceCapability_RPC_GET_VOLUME,
		csi.ControllerServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER,
		csi.ControllerServiceCapability_RPC_MODIFY_VOLUME,
		csi.ControllerServiceCapability_RPC_GET_VOLUME_HEALTH,
		csi.ControllerServiceCapability_RPC_LIST_VOLUME_HEALTH,
		csi.ControllerServiceCapability_RPC_CLONE_VOLUME,
	} {
		r.Capabilities = append(r.Capabilities, &csi.ControllerServiceCapability{Type: &csi.ControllerServiceCapability_Rpc{
			Rpc: &csi.ControllerServiceCapability_RPC{Type: t}}})
	}
	return r, nil
}

// CreateVolume creates a volume. A retry returns the existing volume.
func (s *Controller) CreateVolume(ctx context.Context, req *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	request, err := createRequest(req)
	if err != nil {
		return nil, err
	}
	var v volume.Volume
	err = s.besideTrash(ctx, req.GetParameters()[class.ParamPool], func() (err error) {
		v, err = s.create(ctx, request)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &csi.CreateVolumeResponse{Volume: volumeMessage(v)}, nil
}

func createRequest(req *csi.CreateVolumeRequest) (provision.CreateRequest, error) {
	if err := required("name", req.GetName()); err != nil {
		return provision.CreateRequest{}, err
	}
	caps, err := Capabilities(req.GetVolumeCapabilities())
	if err != nil {
		return provision.CreateRequest{}, err
	}
	from, err := contentSource(req.GetVolumeContentSource())
	if err != nil {
		return provision.CreateRequest{}, err
	}
	return provision.CreateRequest{
		Name: req.GetName(),
		Size: volume.Range{
			RequiredBytes: req.GetCapacityRange().GetRequiredBytes(),
			LimitBytes:    req.GetCapacityRange().GetLimitBytes(),
		},
		Capabilities: caps,
		Parameters:   req.GetParameters(),
		Mutable:      req.GetMutableParameters(),
		Source:       from,
	}, nil
}

func volumeMessage(v volume.Volume) *csi.Volume {
	return &csi.Volume{VolumeId: v.ID, CapacityBytes: v.CapacityBytes, VolumeContext: v.Context, ContentSource: sourceMessage(v.Source)}
}

// DeleteVolume deletes a volume. An unknown volume is not an error.
func (s *Controller) DeleteVolume(ctx context.Context, req *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	if err := required("volume_id", req.GetVolumeId()); err != nil {
		return nil, err
	}
	order, err := OrderOf(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.Volumes.DeleteFor(ctx, req.GetVolumeId(), order.Cluster); err != nil {
		return nil, err
	}
	return &csi.DeleteVolumeResponse{}, nil
}

// ControllerPublishVolume grants a node access to a volume.
func (s *Controller) ControllerPublishVolume(ctx context.Context, req *csi.ControllerPublishVolumeRequest) (*csi.ControllerPublishVolumeResponse, error) {
	if err := required("volume_id", req.GetVolumeId(), "node_id", req.GetNodeId()); err != nil {
		return nil, err
	}
	c, err := capability(req.GetVolumeCapability())
	if err != nil {
		return nil, err
	}
	order, err := OrderOf(ctx)
	if err != nil {
		return nil, err
	}
	info, err := s.Volumes.Publish(ctx, publish.Request{
		Cluster:    order.Cluster,
		Claim:      order.Claim,
		VolumeID:   req.GetVolumeId(),
		NodeID:     req.GetNodeId(),
		Capability: c,
		ReadOnly:   req.GetReadonly(),
		Secrets:    req.GetSecrets(),
	})
	if err != nil {
		return nil, err
	}
	return &csi.ControllerPublishVolumeResponse{PublishContext: info}, nil
}

// ValidateVolumeCapabilities confirms the capabilities if the volume supports all of them.
func (s *Controller) ValidateVolumeCapabilities(ctx context.Context, req *csi.ValidateVolumeCapabilitiesRequest) (*csi.ValidateVolumeCapabilitiesResponse, error) {
	if err := required("volume_id", req.GetVolumeId()); err != nil {
		return nil, err
	}
	caps, err := Capabilities(req.GetVolumeCapabilities())
	if err != nil {
		return nil, err
	}
	reason, err := s.Volumes.Validate(ctx, req.GetVolumeId(), caps, req.GetMutableParameters())
	if err != nil {
		return nil, err
	}
	if reason != "" {
		return &csi.ValidateVolumeCapabilitiesResponse{Message: reason}, nil
	}
	return &csi.ValidateVolumeCapabilitiesResponse{Confirmed: &csi.ValidateVolumeCapabilitiesResponse_Confirmed{
		VolumeContext:      req.GetVolumeContext(),
		VolumeCapabilities: req.GetVolumeCapabilities(),
		Parameters:         req.GetParameters(),
		MutableParameters:  req.GetMutableParameters(),
	}}, nil
}

// ListVolumes lists the volumes of all pools, in pages that fit a gRPC message.
func (s *Controller) ListVolumes(ctx context.Context, req *csi.ListVolumesRequest) (*csi.ListVolumesResponse, error) {
	r, err := s.ListUnbounded(ctx, req)
	if err != nil {
		return nil, err
	}
	r.Entries, r.NextToken = page.Fit(r.Entries, r.NextToken, func(e *csi.ListVolumesResponse_Entry) string { return e.GetVolume().GetVolumeId() })
	return r, nil
}

// ListUnbounded is like ListVolumes, but does not limit the size of the response. The csi.v0
// adapter calls it and applies the size limit after translation, because csi.v0 entries are
// smaller.
func (s *Controller) ListUnbounded(ctx context.Context, req *csi.ListVolumesRequest) (*csi.ListVolumesResponse, error) {
	list, next, err := s.Volumes.List(ctx, int(req.GetMaxEntries()), req.GetStartingToken(), page.Pools(ctx)...)
	if err != nil {
		return nil, err
	}
	r := &csi.ListVolumesResponse{NextToken: next}
	for _, v := range list {
		r.Entries = append(r.Entries, &csi.ListVolumesResponse_Entry{
			Volume: volumeMessage(v),
			Status: &csi.ListVolumesResponse_VolumeStatus{PublishedNodeIds: v.Nodes},
		})
	}
	return r, nil
}

// ControllerGetVolume returns a volume and the nodes to which it is published.
func (s *Controller) ControllerGetVolume(ctx context.Context, req *csi.ControllerGetVolumeRequest) (*csi.ControllerGetVolumeResponse, error) {
	if err := required("volume_id", req.GetVolumeId()); err != nil {
		return nil, err
	}
	if err := s.checkSettled(ctx, req.GetVolumeId()); err != nil {
		return nil, err
	}
	v, err := s.Volumes.Get(ctx, req.GetVolumeId())
	if err != nil {
		return nil, err
	}
	return &csi.ControllerGetVolumeResponse{
		Volume: volumeMessage(v),
		Status: &csi.ControllerGetVolumeResponse_VolumeStatus{PublishedNodeIds: v.Nodes},
	}, nil
}

// ControllerModifyVolume changes the mutable parameters of a volume.
func (s *Controller) ControllerModifyVolume(ctx context.Context, req *csi.ControllerModifyVolumeRequest) (*csi.ControllerModifyVolumeResponse, error) {
	if err := required("volume_id", req.GetVolumeId()); err != nil {
		return nil, err
	}
	if err := s.Volumes.Modify(ctx, req.GetVolumeId(), req.GetMutableParameters()); err != nil {
		// Make an unclassified error retryable, because the volume might be partly modified. After a
		// non-retryable error, external-resizer would assume that the volume is unchanged.
		if fault.Kind(err) == nil {
			err = fault.Pending(err)
		}
		return nil, err
	}
	return &csi.ControllerModifyVolumeResponse{}, nil
}

// GetCapacity returns the space available for volumes with the given parameters.
func (s *Controller) GetCapacity(ctx context.Context, req *csi.GetCapacityRequest) (*csi.GetCapacityResponse, error) {
	caps, err := CapacityCapabilities(req.GetVolumeCapabilities())
	if err != nil {
		return nil, err
	}
	available, least, most, err := s.Volumes.Capacity(ctx, req.GetParameters(), caps)
	if err != nil {
		return nil, err
	}
	if err := s.addOffer(ctx, req.GetParameters()[class.ParamPool]); err != nil {
		return nil, err
	}
	r := &csi.GetCapacityResponse{AvailableCapacity: available, MinimumVolumeSize: wrapperspb.Int64(least)}
	// Do not report volume.MaxBytes, which is the constant maximum size of thin volumes. When a
	// maximum is reported, the Kubernetes scheduler ignores the available capacity, so it would
	// not notice that the pool is full.
	if most < volume.MaxBytes {
		r.MaximumVolumeSize = wrapperspb.Int64(most)
	}
	return r, nil
}
