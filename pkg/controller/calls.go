package controller

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/controller/publish"
)

// This file has one method for each CSI call. The parts document the calls.

// Publish calls [publish.Publisher.Publish].
func (s *Service) Publish(ctx context.Context, r publish.Request) (map[string]string, error) {
	return s.publisher.Publish(ctx, r)
}

// Unpublish calls [publish.Publisher.Unpublish].
func (s *Service) Unpublish(ctx context.Context, volumeID, nodeID string) error {
	return s.publisher.Unpublish(ctx, volumeID, nodeID)
}

// Delete calls [reclaim.Reclaimer.Delete].
func (s *Service) Delete(ctx context.Context, volumeID string) error {
	return s.reclaimer.Delete(ctx, volumeID)
}
