package controller

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// resize sets the size properties of a volume. It retries while the dataset is busy.
func (s *Service) resize(ctx context.Context, r *record.Volume, list []zfs.Setting) error {
	return pool.RetryBusy(ctx, r.ID, func() error { return s.cfg.ZFS.SetAll(ctx, r.Dataset.Name, list) })
}
