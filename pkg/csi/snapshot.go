package csi

import (
	"context"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/snapshot"
	"github.com/tarn-csi/tarn/pkg/csi/page"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// CreateSnapshot creates a snapshot. A retry returns the existing snapshot.
func (s *Controller) CreateSnapshot(ctx context.Context, req *csi.CreateSnapshotRequest) (*csi.CreateSnapshotResponse, error) {
	if err := required("name", req.GetName(), "source_volume_id", req.GetSourceVolumeId()); err != nil {
		return nil, err
	}
	if req.GetAccessibilityRequirements() != nil {
		return nil, fault.New(fault.Invalid, "accessibility_requirements of a snapshot are not supported: leave them out")
	}
	n, err := s.Volumes.CreateSnapshot(ctx, req.GetName(), req.GetSourceVolumeId(), req.GetParameters())
	if err != nil {
		return nil, err
	}
	return &csi.CreateSnapshotResponse{Snapshot: snapshotMessage(n)}, nil
}

// snapshotMessage converts a snapshot to its CSI message. ZFS snapshots are ready
// immediately.
func snapshotMessage(n volume.Snapshot) *csi.Snapshot {
	return &csi.Snapshot{
		SnapshotId:      n.ID,
		SourceVolumeId:  n.VolumeID,
		SizeBytes:       n.SizeBytes,
		CreationTime:    timestamppb.New(n.Created),
		ReadyToUse:      true,
		GroupSnapshotId: n.GroupID,
	}
}

// DeleteSnapshot deletes a snapshot. An unknown snapshot is not an error.
func (s *Controller) DeleteSnapshot(ctx context.Context, req *csi.DeleteSnapshotRequest) (*csi.DeleteSnapshotResponse, error) {
	if err := required("snapshot_id", req.GetSnapshotId()); err != nil {
		return nil, err
	}
	if err := s.Volumes.DeleteSnapshot(ctx, req.GetSnapshotId()); err != nil {
		return nil, err
	}
	return &csi.DeleteSnapshotResponse{}, nil
}

// ListSnapshots lists the snapshots of all pools.
func (s *Controller) ListSnapshots(ctx context.Context, req *csi.ListSnapshotsRequest) (*csi.ListSnapshotsResponse, error) {
	filter := snapshot.Filter{SnapshotID: req.GetSnapshotId(), VolumeID: req.GetSourceVolumeId()}
	list, next, err := s.Volumes.ListSnapshots(ctx, filter, int(req.GetMaxEntries()), req.GetStartingToken(), page.Pools(ctx)...)
	if err != nil {
		return nil, err
	}
	r := &csi.ListSnapshotsResponse{NextToken: next}
	for _, n := range list {
		r.Entries = append(r.Entries, &csi.ListSnapshotsResponse_Entry{Snapshot: snapshotMessage(n)})
	}
	r.Entries, r.NextToken = page.Fit(r.Entries, r.NextToken, func(e *csi.ListSnapshotsResponse_Entry) string { return e.GetSnapshot().GetSnapshotId() })
	return r, nil
}

// GetSnapshot returns one snapshot.
func (s *Controller) GetSnapshot(ctx context.Context, req *csi.GetSnapshotRequest) (*csi.GetSnapshotResponse, error) {
	if err := required("snapshot_id", req.GetSnapshotId()); err != nil {
		return nil, err
	}
	n, err := s.Volumes.GetSnapshot(ctx, req.GetSnapshotId())
	if err != nil {
		return nil, err
	}
	return &csi.GetSnapshotResponse{Snapshot: snapshotMessage(n)}, nil
}
