package source

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/transfer"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// checkRoom keeps the retries of a restore from filling the pool again and again.
func (h *Host) checkRoom(ctx context.Context, w transfer.Wish, b catalog.Backup) error {
	free, _, _, err := h.cfg.Volumes.Capacity(ctx, w.Parameters, w.Capabilities)
	if err != nil || b.DataBytes <= free {
		return err
	}
	return fault.New(fault.Exhausted, "the claim's backup has %s, but pool %s has only %s left: free up space, or run `tarn backup restore %s` if compression makes it fit",
		volume.Size(b.DataBytes).Rounded(), w.Pool(), volume.Size(free).Rounded(), b.UUID)
}
