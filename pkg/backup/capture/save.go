package capture

import (
	"context"
	"errors"
	"time"

	"github.com/tarn-csi/tarn/pkg/backup/restic"
)

// Finished volumes get their receipt before a large volume is read, and at intervals.
const (
	largeBytes      = 10 << 30
	receiptInterval = 5 * time.Minute
)

// save passes a snapshot to restic, and queues the backup for a receipt.
func (r *run) save(ctx context.Context, it *item, snapshot string) error {
	if r.unreachable != nil {
		return r.unreachable
	}
	if it.draft.DataBytes > largeBytes || r.Now().Sub(r.lastReceipt) > receiptInterval {
		r.confirm(ctx)
	}
	err := r.readAsJob(ctx, it, snapshot)
	if r.done++; err == nil {
		r.unconfirmed = append(r.unconfirmed, it)
	} else if errors.Is(err, restic.ErrLocked) || errors.Is(err, restic.ErrStalled) && r.hasStalled {
		r.unreachable = err
	}
	r.hasStalled = errors.Is(err, restic.ErrStalled)
	return err
}
