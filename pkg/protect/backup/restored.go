package backup

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restore"
)

// This file forwards the calls for volumes that a restore has made.

// Grow calls [restore.Host.Grow].
func (s *Service) Grow(ctx context.Context, req restore.GrowRequest) (restore.Grown, error) {
	if s.restore == nil {
		return restore.Grown{}, errNoDaemon
	}
	return s.restore.Grow(ctx, req)
}

// WrittenBytes calls [restore.Host.WrittenBytes].
func (s *Service) WrittenBytes(ctx context.Context, v *record.Volume) (bytes int64, isKnown bool, err error) {
	if s.restore == nil {
		return 0, false, errNoDaemon
	}
	return s.restore.WrittenBytes(ctx, v)
}
