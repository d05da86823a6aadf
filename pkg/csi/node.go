package csi

import (
	"context"
	"maps"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/pkg/ephemeral"
	"github.com/tarn-csi/tarn/pkg/node"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Node serves the csi.v1 Node service.
type Node struct {
	csi.UnimplementedNodeServer
	Node *node.Service
	// Ephemeral serves inline ephemeral volumes. It is nil if they are disabled.
	Ephemeral *ephemeral.Service
	// MaxVolumes limits the number of volumes published to this node. Zero means no limit.
	MaxVolumes int64
	// Topology holds the node's topology segments.
	Topology map[string]string
	// Zone returns the segment for volume.ZoneKey, or "" for none. It can be nil.
	Zone func(context.Context) (string, error)
}

// NodeGetInfo returns the node's ID, topology and volume limit.
func (s *Node) NodeGetInfo(ctx context.Context, _ *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	r := &csi.NodeGetInfoResponse{NodeId: s.Node.ID(), MaxVolumesPerNode: s.MaxVolumes}
	segments := map[string]string{}
	maps.Copy(segments, s.Topology)
	if s.Zone != nil {
		zone, err := s.Zone(ctx)
		if err != nil {
			return nil, err
		}
		if zone != "" {
			segments[volume.ZoneKey] = zone
		}
	}
	if len(segments) > 0 {
		r.AccessibleTopology = &csi.Topology{Segments: segments}
	}
	return r, nil
}

// NodeGetCapabilities returns the supported node capabilities.
func (s *Node) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	r := &csi.NodeGetCapabilitiesResponse{}
	for _, t := range []csi.NodeServiceCapability_RPC_Type{
		csi.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME,
		csi.NodeServiceCapability_RPC_GET_VOLUME_STATS,
		csi.NodeServiceCapability_RPC_EXPAND_VOLUME,
		csi.NodeServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER,
		csi.NodeServiceCapability_RPC_GET_VOLUME_HEALTH,
		csi.NodeServiceCapability_RPC_GET_STORAGE_HEALTH,
	} {
		r.Capabilities = append(r.Capabilities, &csi.NodeServiceCapability{
			Type: &csi.NodeServiceCapability_Rpc{Rpc: &csi.NodeServiceCapability_RPC{Type: t}}})
	}
	return r, nil
}

// NodeStageVolume attaches a volume and mounts it at the staging path.
func (s *Node) NodeStageVolume(ctx context.Context, req *csi.NodeStageVolumeRequest) (*csi.NodeStageVolumeResponse, error) {
	if err := required("volume_id", req.GetVolumeId(), "staging_target_path", req.GetStagingTargetPath()); err != nil {
		return nil, err
	}
	c, err := capability(req.GetVolumeCapability())
	if err != nil {
		return nil, err
	}
	err = s.Node.Stage(ctx, node.StageRequest{
		VolumeID:       req.GetVolumeId(),
		StagingPath:    req.GetStagingTargetPath(),
		Capability:     c,
		PublishContext: req.GetPublishContext(),
		VolumeContext:  req.GetVolumeContext(),
		Secrets:        req.GetSecrets(),
	})
	if err != nil {
		return nil, err
	}
	return &csi.NodeStageVolumeResponse{}, nil
}

// NodeUnstageVolume undoes NodeStageVolume.
func (s *Node) NodeUnstageVolume(ctx context.Context, req *csi.NodeUnstageVolumeRequest) (*csi.NodeUnstageVolumeResponse, error) {
	if err := required("volume_id", req.GetVolumeId(), "staging_target_path", req.GetStagingTargetPath()); err != nil {
		return nil, err
	}
	if err := s.Node.Unstage(ctx, req.GetVolumeId(), req.GetStagingTargetPath()); err != nil {
		return nil, err
	}
	return &csi.NodeUnstageVolumeResponse{}, nil
}

// NodePublishVolume makes a staged volume available at the target path.
func (s *Node) NodePublishVolume(ctx context.Context, req *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	if err := required("volume_id", req.GetVolumeId(), "target_path", req.GetTargetPath()); err != nil {
		return nil, err
	}
	c, err := capability(req.GetVolumeCapability())
	if err != nil {
		return nil, err
	}
	if s.Ephemeral != nil && ephemeral.IsRequested(req.GetStagingTargetPath(), req.GetVolumeContext()) {
		// Ignore the secrets of an ephemeral volume, because the pod's author controls them.
		err := s.Ephemeral.Publish(ctx, ephemeral.Request{
			Handle: req.GetVolumeId(), TargetPath: req.GetTargetPath(), Capability: c, ReadOnly: req.GetReadonly(), VolumeContext: req.GetVolumeContext(),
		})
		if err != nil {
			return nil, err
		}
		return &csi.NodePublishVolumeResponse{}, nil
	}
	err = s.Node.Publish(ctx, node.PublishRequest{
		VolumeID:       req.GetVolumeId(),
		StagingPath:    req.GetStagingTargetPath(),
		TargetPath:     req.GetTargetPath(),
		Capability:     c,
		ReadOnly:       req.GetReadonly(),
		PublishContext: req.GetPublishContext(),
		VolumeContext:  req.GetVolumeContext(),
		Secrets:        req.GetSecrets(),
	})
	if err != nil {
		return nil, err
	}
	return &csi.NodePublishVolumeResponse{}, nil
}

// NodeUnpublishVolume undoes NodePublishVolume.
func (s *Node) NodeUnpublishVolume(ctx context.Context, req *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	if err := required("volume_id", req.GetVolumeId(), "target_path", req.GetTargetPath()); err != nil {
		return nil, err
	}
	if s.Ephemeral != nil {
		if ours, err := s.Ephemeral.Unpublish(ctx, req.GetVolumeId(), req.GetTargetPath()); err != nil {
			return nil, err
		} else if ours {
			return &csi.NodeUnpublishVolumeResponse{}, nil
		}
	}
	if err := s.Node.Unpublish(ctx, req.GetVolumeId(), req.GetTargetPath()); err != nil {
		return nil, err
	}
	return &csi.NodeUnpublishVolumeResponse{}, nil
}

// volumeID maps the orchestrator's ID of an ephemeral volume to the driver's volume ID.
// Other IDs are returned unchanged.
func (s *Node) volumeID(id string) (string, error) {
	if s.Ephemeral == nil {
		return id, nil
	}
	return s.Ephemeral.VolumeID(id)
}
