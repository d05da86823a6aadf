package backup

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/protect/backup/choices"
	"github.com/tarn-csi/tarn/pkg/protect/backup/identity"
	"github.com/tarn-csi/tarn/pkg/protect/backup/queue"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
)

// targetState is a target with the state of its work.
type targetState struct {
	*target.Target
	// runLock is held by a run until only its slow uploads remain, and by all work that removes data.
	runLock slot
	// upkeepLock is held during a verification or a prune. Take it before runLock.
	upkeepLock slot
	// recorder belongs to the owner of recordLock.
	recorder   *choices.Recorder
	recordLock slot
	identity   *identity.Guard
	// queue has the slow uploads. Only the owner of runLock adds to it.
	queue *queue.Queue
	// unexpired has the UUIDs of the volumes whose retention is pending. It and expiry belong to the owner of runLock.
	unexpired map[string]bool
	expiry    postponement
	// restores counts the readers that a prune would disturb, because they take no lock in the repository.
	restores atomic.Int32
	// isStale makes the schedule compare the volumes with the repository soon.
	isStale atomic.Bool

	mu                                                    sync.Mutex
	backupErr, expiryErr, upkeepErr, recordErr, changeErr error
	// uploadErrs has the failures of slow uploads by UUID, which must outlast the runs of other volumes.
	uploadErrs map[string]error
}

func newTargetState(t *target.Target) *targetState {
	return &targetState{Target: t, runLock: make(slot, 1), upkeepLock: make(slot, 1), recordLock: make(slot, 1), queue: queue.New(), unexpired: map[string]bool{}, uploadErrs: map[string]error{}}
}

// slot is a mutex whose waiters can give up.
type slot chan struct{}

func (s slot) tryTake() bool {
	select {
	case s <- struct{}{}:
		return true
	default:
		return false
	}
}

func (s slot) release() { <-s }

func silently(admin.Progress) {}

// holding calls work while it holds one of the target's locks.
func (t *targetState) holding(ctx context.Context, s slot, progress Progress, work func() error) error {
	if !s.tryTake() {
		progress(admin.Progress{Total: 1, Text: "waiting for other work on target " + t.Name})
		select {
		case s <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	defer s.release()
	return work()
}

// await returns when a volume has left the queue.
func (t *targetState) await(ctx context.Context, left <-chan struct{}, progress Progress) error {
	progress(admin.Progress{Total: 1, Text: "waiting for a slow upload to target " + t.Name})
	select {
	case <-left:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// withoutUploads calls work that needs restic's exclusive lock. Backups continue while it waits.
func (t *targetState) withoutUploads(ctx context.Context, progress Progress, work func() error) error {
	for {
		var uploads map[string]<-chan struct{}
		err := t.holding(ctx, t.runLock, progress, func() error {
			if uploads = t.queue.Volumes(); len(uploads) > 0 {
				return nil
			}
			return work()
		})
		if len(uploads) == 0 {
			return err
		}
		for _, left := range uploads {
			if err := t.await(ctx, left, progress); err != nil {
				return err
			}
		}
	}
}

// alone calls work once all uploads, verifications and removals have ended.
func (t *targetState) alone(ctx context.Context, progress Progress, work func() error) error {
	return t.holding(ctx, t.upkeepLock, progress, func() error { return t.withoutUploads(ctx, progress, work) })
}

// set stores one of the target's errors, and logs it if it is new.
func (t *targetState) set(field *error, err error, log logrus.FieldLogger) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil && err.Error() != report.ErrorText(*field) && !errors.Is(err, context.Canceled) {
		log.WithError(err).WithField("target", t.Name).Error("backup target needs attention")
	}
	*field = err
}

// maxPostponement is the time for which removals can wait for uploads before that is a problem.
const maxPostponement = 7 * 24 * time.Hour

// postponement measures how long some work has waited for an upload.
type postponement struct{ since time.Time }

// isPostponed reports whether work has to wait for an upload. A locked repository counts, because the upload of
// another host holds its lock until it ends.
func isPostponed(err error) bool {
	return errors.Is(err, target.ErrUnfinished) || errors.Is(err, restic.ErrLocked)
}

// problem returns the result of an attempt, unless that is a recent postponement.
func (p *postponement) problem(err error, now time.Time) error {
	if !isPostponed(err) {
		p.since = time.Time{}
		return err
	}
	if p.since.IsZero() {
		p.since = now
	}
	if now.Sub(p.since).Abs() < maxPostponement {
		return nil
	}
	return err
}
