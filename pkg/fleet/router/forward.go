package router

import (
	"context"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/fleet/router/placement"
	"github.com/tarn-csi/tarn/pkg/volume"
	csiv0 "github.com/tarn-csi/tarn/proto/csi/v0"
)

// ControllerPublishVolume calls the host of the volume.
func (r *Router) ControllerPublishVolume(ctx context.Context, req *csi.ControllerPublishVolumeRequest) (*csi.ControllerPublishVolumeResponse, error) {
	return r.byVolume(req.GetVolumeId()).controller().ControllerPublishVolume(ctx, req)
}

// ControllerUnpublishVolume calls the host of the volume.
func (r *Router) ControllerUnpublishVolume(ctx context.Context, req *csi.ControllerUnpublishVolumeRequest) (*csi.ControllerUnpublishVolumeResponse, error) {
	return okIfRetired(r.byVolume(req.GetVolumeId()).controller().ControllerUnpublishVolume(ctx, req))
}

// ValidateVolumeCapabilities calls the host of the volume.
func (r *Router) ValidateVolumeCapabilities(ctx context.Context, req *csi.ValidateVolumeCapabilitiesRequest) (*csi.ValidateVolumeCapabilitiesResponse, error) {
	return r.byVolume(req.GetVolumeId()).controller().ValidateVolumeCapabilities(ctx, req)
}

// ControllerExpandVolume calls the host of the volume.
func (r *Router) ControllerExpandVolume(ctx context.Context, req *csi.ControllerExpandVolumeRequest) (*csi.ControllerExpandVolumeResponse, error) {
	return r.byVolume(req.GetVolumeId()).controller().ControllerExpandVolume(ctx, req)
}

// ControllerModifyVolume calls the host of the volume.
func (r *Router) ControllerModifyVolume(ctx context.Context, req *csi.ControllerModifyVolumeRequest) (*csi.ControllerModifyVolumeResponse, error) {
	return r.byVolume(req.GetVolumeId()).controller().ControllerModifyVolume(ctx, req)
}

// ControllerGetVolume calls the host of the volume.
func (r *Router) ControllerGetVolume(ctx context.Context, req *csi.ControllerGetVolumeRequest) (*csi.ControllerGetVolumeResponse, error) {
	return r.byVolume(req.GetVolumeId()).controller().ControllerGetVolume(ctx, req)
}

// ControllerGetVolumeHealth calls the host of the volume.
func (r *Router) ControllerGetVolumeHealth(ctx context.Context, req *csi.ControllerGetVolumeHealthRequest) (*csi.ControllerGetVolumeHealthResponse, error) {
	return r.byVolume(req.GetVolumeId()).controller().ControllerGetVolumeHealth(ctx, req)
}

// CreateSnapshot calls the host of the source.
func (r *Router) CreateSnapshot(ctx context.Context, req *csi.CreateSnapshotRequest) (*csi.CreateSnapshotResponse, error) {
	return r.byVolume(req.GetSourceVolumeId()).controller().CreateSnapshot(ctx, req)
}

// GetSnapshot calls the host of the snapshot.
func (r *Router) GetSnapshot(ctx context.Context, req *csi.GetSnapshotRequest) (*csi.GetSnapshotResponse, error) {
	return r.bySnapshot(req.GetSnapshotId()).controller().GetSnapshot(ctx, req)
}

// DeleteSnapshot calls the host of the snapshot.
func (r *Router) DeleteSnapshot(ctx context.Context, req *csi.DeleteSnapshotRequest) (*csi.DeleteSnapshotResponse, error) {
	return okIfRetired(r.bySnapshot(req.GetSnapshotId()).controller().DeleteSnapshot(ctx, req))
}

// GetVolumeGroupSnapshot calls the host of the group.
func (r *Router) GetVolumeGroupSnapshot(ctx context.Context, req *csi.GetVolumeGroupSnapshotRequest) (*csi.GetVolumeGroupSnapshotResponse, error) {
	return r.byGroup(req.GetGroupSnapshotId()).groups().GetVolumeGroupSnapshot(ctx, req)
}

// DeleteVolumeGroupSnapshot calls the host of the group.
func (r *Router) DeleteVolumeGroupSnapshot(ctx context.Context, req *csi.DeleteVolumeGroupSnapshotRequest) (*csi.DeleteVolumeGroupSnapshotResponse, error) {
	return okIfRetired(r.byGroup(req.GetGroupSnapshotId()).groups().DeleteVolumeGroupSnapshot(ctx, req))
}

// CreateVolumeGroupSnapshot calls the host of the sources, which must be in one pool.
func (r *Router) CreateVolumeGroupSnapshot(ctx context.Context, req *csi.CreateVolumeGroupSnapshotRequest) (*csi.CreateVolumeGroupSnapshotResponse, error) {
	to := route{hosts: r.hosts}
	for _, id := range req.GetSourceVolumeIds() {
		next := r.byVolume(id)
		if to.pool == "" {
			to = next
		} else if next.pool != "" && next.pool != to.pool {
			return nil, fault.New(fault.Invalid, "the volumes are in the pools %s and %s and cannot be snapshotted atomically: create the claims of a group from a class with the parameter pool", to.pool, next.pool)
		}
	}
	return to.groups().CreateVolumeGroupSnapshot(ctx, req)
}

// DeleteVolume calls the host of the volume, and then removes the volume's placement.
func (r *Router) DeleteVolume(ctx context.Context, req *csi.DeleteVolumeRequest) (response *csi.DeleteVolumeResponse, err error) {
	send := func() (err error) {
		response, err = okIfRetired(r.byVolume(req.GetVolumeId()).controller().DeleteVolume(ctx, req))
		return err
	}
	if id, malformed := volume.ParseID(req.GetVolumeId()); malformed == nil && r.placements != nil {
		err = r.locks.Do(id.Component, func() error { return placement.Remove(ctx, r.placements, id, send) })
	} else {
		err = send()
	}
	return response, err
}

// UnpublishStrict calls the csi.v0 service of the volume's host, whose answers differ from those of csi.v1.
func (r *Router) UnpublishStrict(ctx context.Context, req *csi.ControllerUnpublishVolumeRequest) (*csi.ControllerUnpublishVolumeResponse, error) {
	_, err := csiv0.NewControllerClient(r.byVolume(req.GetVolumeId())).ControllerUnpublishVolume(ctx, &csiv0.ControllerUnpublishVolumeRequest{
		VolumeId: req.GetVolumeId(), NodeId: req.GetNodeId(), ControllerUnpublishSecrets: req.GetSecrets(),
	})
	return &csi.ControllerUnpublishVolumeResponse{}, err
}
