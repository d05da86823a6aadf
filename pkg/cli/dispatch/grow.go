package dispatch

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restore"
)

// Grow is like restore.Host.Grow, on the host of the volume.
func (b Backups) Grow(ctx context.Context, req restore.GrowRequest) (restore.Grown, error) {
	return callFor(ctx, b.Fleet, req.Volume, api.GrowRestored, req)
}
