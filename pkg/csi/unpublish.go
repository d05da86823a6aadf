package csi

import (
	"context"
	"fmt"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/retry"
)

// While a volume is busy, the pause between retries starts at firstBusyPause and doubles up
// to lastBusyPause.
const (
	firstBusyPause = 5 * time.Millisecond
	lastBusyPause  = 250 * time.Millisecond
)

// ControllerUnpublishVolume revokes the access of one node, or of all nodes, to a volume. An
// unknown volume or node is not an error.
func (s *Controller) ControllerUnpublishVolume(ctx context.Context, req *csi.ControllerUnpublishVolumeRequest) (*csi.ControllerUnpublishVolumeResponse, error) {
	if err := s.unpublish(ctx, req); err != nil && fault.Kind(err) != fault.NotFound {
		return nil, err
	}
	return &csi.ControllerUnpublishVolumeResponse{}, nil
}

// UnpublishStrict implements ControllerUnpublishVolume for csi.v0. It returns fault.NotFound
// for an unknown volume or node. If the volume is busy, it retries until the call's
// deadline. Returning ABORTED would be unsafe, because external-attacher 0.2 treats that
// code as a successful detach.
func (s *Controller) UnpublishStrict(ctx context.Context, req *csi.ControllerUnpublishVolumeRequest) (*csi.ControllerUnpublishVolumeResponse, error) {
	backoff := retry.Backoff{First: firstBusyPause, Max: lastBusyPause}
	var err error
	for range backoff.Attempts(ctx) {
		err = s.unpublish(ctx, req)
		if err == nil {
			return &csi.ControllerUnpublishVolumeResponse{}, nil
		}
		if fault.Kind(err) != fault.Busy {
			return nil, err
		}
	}
	return nil, fmt.Errorf("%w: %s", ctx.Err(), err.Error())
}

// unpublish revokes a node's access to a volume. If the volume might still be published
// after a failure, the error is made retryable. Up to version 1.2.0, external-attacher
// treats a non-retryable error as a successful detach, so the access would never be revoked.
func (s *Controller) unpublish(ctx context.Context, req *csi.ControllerUnpublishVolumeRequest) error {
	if err := required("volume_id", req.GetVolumeId()); err != nil {
		return err
	}
	err := s.Volumes.Unpublish(ctx, req.GetVolumeId(), req.GetNodeId())
	if fault.Kind(err) == fault.NotFound {
		return err
	}
	return fault.Pending(err)
}
