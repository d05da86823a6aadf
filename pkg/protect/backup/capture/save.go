package capture

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
)

const (
	// Finished volumes get their receipt before a volume with largeBytes is read.
	largeBytes = 10 << 30
	// receiptDelay lets volumes that finish in quick succession share a receipt, because each costs a process.
	receiptDelay = 10 * time.Second
)

// save passes a snapshot to restic, and queues the backup for a receipt. conclude turns the result of the upload
// into the volume's error. If the upload is slow, save returns early, and the item belongs to the background.
func (r *run) save(ctx context.Context, it *item, snapshot string, conclude func(error) error) {
	if it.draft.DataBytes > largeBytes || r.Now().Sub(r.lastReceipt) > receiptDelay {
		r.confirm(ctx)
	}
	// The upload has its own run, because it can outlast this one.
	own := &run{Host: r.Host, Request: r.Request, items: r.items, done: r.done, reach: r.reach}
	slow, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- it.snapshot.read(ctx, func(ctx context.Context) error { return own.upload(ctx, it, snapshot, slow) })
	}()
	r.done++
	for receiptDue := time.After(receiptDelay); ; {
		select {
		case <-receiptDue:
			r.confirm(ctx)
		case err := <-ended:
			r.accept(it, err, conclude)
			return
		case <-slow:
			outcome, leave := make(chan Outcome, 1), r.Queue.Enter(it.Volume.UUID)
			r.background[it] = outcome
			go func() {
				own.finish(ctx, it, ended, conclude)
				leave()
				outcome <- it.outcome()
			}()
			return
		}
	}
}

func (r *run) accept(it *item, err error, conclude func(error) error) {
	it.Err = conclude(err)
	if err == nil {
		it.draft.Uploaded = r.Now().UTC()
		r.unconfirmed = append(r.unconfirmed, it)
	}
}

// finish completes the backup of a slow upload.
func (r *run) finish(ctx context.Context, it *item, ended <-chan error, conclude func(error) error) {
	stop := r.keepAnnouncing(ctx, it)
	r.accept(it, <-ended, conclude)
	stop()
	r.confirmBeforeRelease(ctx)
	releaseSnapshots([]*item{it}, true)
	r.confirm(ctx)
	it.Err = errors.Join(it.Err, r.announceFailures(ctx, []*item{it}))
}

// upload reads a snapshot when the queue allows it, and closes slow if that takes long.
func (r *run) upload(ctx context.Context, it *item, snapshot string, slow chan<- struct{}) error {
	// As a job, the upload can be canceled by a call such as a deletion while it still waits for a slot. Waiting keeps
	// no dataset busy, so this job ends as soon as it is canceled, and does not delay that call.
	ctx, end := r.Pool.BeginJob(ctx, it.Volume.ID)
	end = sync.OnceFunc(end)
	context.AfterFunc(ctx, end)
	defer end()
	// The first report precedes the start of restic. A volume that fails before that has uploaded nothing.
	var hasStarted atomic.Bool
	progress := r.Progress
	r.Progress = func(p admin.Progress) {
		hasStarted.Store(true)
		progress(p)
	}
	return r.Queue.Run(ctx, func(ctx context.Context) error {
		if err := r.reach.err(); err != nil {
			return err
		}
		err := r.readAsJob(ctx, it, snapshot)
		it.isUnfinished = err != nil && hasStarted.Load() && !errors.Is(err, fault.Aborted) && !errors.Is(err, restic.ErrLocked)
		r.reach.record(err)
		return err
	}, func() { close(slow) })
}

// reach remembers that the repository is locked or keeps stalling, so that the rest of a run fails at once.
type reach struct {
	mu          sync.Mutex
	unreachable error
	// hasStalled is true if the previous volume has stalled. One stall can be the fault of that volume.
	hasStalled bool
}

func (r *reach) record(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(err, restic.ErrLocked) || errors.Is(err, restic.ErrStalled) && r.hasStalled {
		r.unreachable = err
	}
	r.hasStalled = errors.Is(err, restic.ErrStalled)
}

func (r *reach) err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.unreachable
}
