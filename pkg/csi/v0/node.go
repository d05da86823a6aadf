package v0

import (
	"context"

	csi "github.com/container-storage-interface/spec/lib/go/csi"

	csiv0 "github.com/tarn-csi/tarn/proto/csi/v0"
)

type node struct {
	v1 csi.NodeServer
}

// NewNode returns the v0 Node service of a v1 server.
func NewNode(v1 csi.NodeServer) csiv0.NodeServer {
	return &node{v1: v1}
}

func (s *node) NodeStageVolume(ctx context.Context, req *csiv0.NodeStageVolumeRequest) (*csiv0.NodeStageVolumeResponse, error) {
	_, err := s.v1.NodeStageVolume(ctx, &csi.NodeStageVolumeRequest{
		VolumeId:          req.GetVolumeId(),
		PublishContext:    req.GetPublishInfo(),
		StagingTargetPath: req.GetStagingTargetPath(),
		VolumeCapability:  volumeCapability(req.GetVolumeCapability()),
		Secrets:           req.GetNodeStageSecrets(),
		VolumeContext:     req.GetVolumeAttributes(),
	})
	if err != nil {
		return nil, err
	}
	return &csiv0.NodeStageVolumeResponse{}, nil
}

func (s *node) NodeUnstageVolume(ctx context.Context, req *csiv0.NodeUnstageVolumeRequest) (*csiv0.NodeUnstageVolumeResponse, error) {
	_, err := s.v1.NodeUnstageVolume(ctx, &csi.NodeUnstageVolumeRequest{
		VolumeId:          req.GetVolumeId(),
		StagingTargetPath: req.GetStagingTargetPath(),
	})
	if err != nil {
		return nil, err
	}
	return &csiv0.NodeUnstageVolumeResponse{}, nil
}

func (s *node) NodePublishVolume(ctx context.Context, req *csiv0.NodePublishVolumeRequest) (*csiv0.NodePublishVolumeResponse, error) {
	_, err := s.v1.NodePublishVolume(ctx, &csi.NodePublishVolumeRequest{
		VolumeId:          req.GetVolumeId(),
		PublishContext:    req.GetPublishInfo(),
		StagingTargetPath: req.GetStagingTargetPath(),
		TargetPath:        req.GetTargetPath(),
		VolumeCapability:  volumeCapability(req.GetVolumeCapability()),
		Readonly:          req.GetReadonly(),
		Secrets:           req.GetNodePublishSecrets(),
		VolumeContext:     req.GetVolumeAttributes(),
	})
	if err != nil {
		return nil, err
	}
	return &csiv0.NodePublishVolumeResponse{}, nil
}

func (s *node) NodeUnpublishVolume(ctx context.Context, req *csiv0.NodeUnpublishVolumeRequest) (*csiv0.NodeUnpublishVolumeResponse, error) {
	_, err := s.v1.NodeUnpublishVolume(ctx, &csi.NodeUnpublishVolumeRequest{
		VolumeId:   req.GetVolumeId(),
		TargetPath: req.GetTargetPath(),
	})
	if err != nil {
		return nil, err
	}
	return &csiv0.NodeUnpublishVolumeResponse{}, nil
}

// NodeGetId returns the node ID from NodeGetInfo.
func (s *node) NodeGetId(ctx context.Context, _ *csiv0.NodeGetIdRequest) (*csiv0.NodeGetIdResponse, error) {
	answer, err := s.v1.NodeGetInfo(ctx, &csi.NodeGetInfoRequest{})
	if err != nil {
		return nil, err
	}
	return &csiv0.NodeGetIdResponse{NodeId: answer.GetNodeId()}, nil
}

func (s *node) NodeGetCapabilities(ctx context.Context, _ *csiv0.NodeGetCapabilitiesRequest) (*csiv0.NodeGetCapabilitiesResponse, error) {
	answer, err := s.v1.NodeGetCapabilities(ctx, &csi.NodeGetCapabilitiesRequest{})
	if err != nil {
		return nil, err
	}
	return &csiv0.NodeGetCapabilitiesResponse{Capabilities: nodeCapabilities(answer.GetCapabilities())}, nil
}
