package capture

import (
	"context"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
)

// announceInterval is the pause between the attempts to save or renew the notice of a slow upload.
const announceInterval = time.Hour

func (r *run) uploadOf(it *item) target.Upload {
	return target.Upload{UUID: it.Volume.UUID, After: it.series.Newest().Serial, PoolGUID: r.Pool.ImportState().GUID, Dataset: it.Volume.Dataset.Name}
}

// keepAnnouncing protects a running upload from a prune, in case the daemon ends before it.
func (r *run) keepAnnouncing(ctx context.Context, it *item) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var loop sync.WaitGroup
	loop.Go(func() {
		op.Every(ctx, announceInterval, func() bool {
			if err := r.Target.Announce(ctx, r.Now(), r.uploadOf(it)); err != nil && ctx.Err() == nil {
				r.Pools.Log(it.Volume.ID).WithError(err).Warn("cannot protect an upload from a prune, will retry")
			}
			return true
		})
	})
	return func() {
		cancel()
		loop.Wait()
	}
}

// announceFailures protects the data of failed uploads from a prune, so that their next attempts resume. If the target
// is full, it lifts the protection of all uploads instead, because only a prune frees space.
func (r *run) announceFailures(ctx context.Context, items []*item) error {
	var uploads []target.Upload
	for _, it := range items {
		if !it.isUnfinished || ctx.Err() != nil {
			continue
		}
		if restic.IsFull(it.Err) {
			// The error is only logged. Returning it would skip the upkeep, whose prune frees space.
			if err := r.Target.VoidNotices(ctx, r.Now()); err != nil {
				r.Pools.Log(it.Volume.ID).WithError(err).Warn("cannot let other hosts prune a full target")
			}
			return nil
		}
		uploads = append(uploads, r.uploadOf(it))
	}
	if len(uploads) == 0 {
		return nil
	}
	return r.Target.Announce(ctx, r.Now(), uploads...)
}
