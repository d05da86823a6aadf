package room

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
)

const (
	// pollInterval applies where only the writes of pods can come too fast.
	pollInterval = time.Second
	// fastInterval applies to jobs that no quota limits. Near the end of its space, ZFS accepts only a small part of
	// the rest in each transaction group (dsl_dir_tempreserve_impl), so the space that jobs leave lasts for several of them.
	fastInterval = 50 * time.Millisecond
)

// Lease is the share of a running job. The methods of a nil Lease have no effect.
type Lease struct {
	guard  *Guard
	ledger *ledger
	job    Job

	ctx             context.Context
	cancel          context.CancelCauseFunc
	endWatch        func()
	resumeEvictions func()

	// The ledger's mutex protects the other fields.
	availableAtStart, taken int64
	isVacant                bool
	last                    reading
	// hasQuota is true if IncomingDir may have a quota.
	hasQuota bool
	stopped  error
	// hasReturned is true once the job's writer has ended.
	hasReturned bool
}

func (g *Guard) newLease(job Job) *Lease {
	job.MostBytes = max(job.MostBytes, job.Bytes)
	return &Lease{guard: g, ledger: g.ledgerOf(job.Pool), job: job}
}

// measure updates l.taken. A job without datasets is charged with all the space that has gone since it began.
func (l *Lease) measure(ctx context.Context) error {
	if len(l.job.Datasets) == 0 {
		available, err := l.guard.available(ctx, l.job.Pool, l.job.top())
		if err == nil {
			l.taken = max(0, l.availableAtStart-available)
		}
		return err
	}
	var taken int64
	for _, name := range l.job.Datasets {
		d, err := l.guard.spaceOf(ctx, name)
		if err != nil && !isMissing(err) {
			return wrapRead(l.job.Pool, err)
		}
		taken += d.UsedByDatasetBytes + d.UsedByRefreservationBytes
	}
	l.taken = taken
	return nil
}

// enter adds the lease to its ledger if the job fits.
func (l *Lease) enter(ctx context.Context) (err error) {
	l.ledger.mu.Lock()
	defer l.ledger.mu.Unlock()
	if l.last, err = l.admit(ctx, 0); err != nil {
		return err
	}
	if _, err := l.limit(ctx, l.last); err != nil {
		l.liftQuota(ctx)
		return err
	}
	l.ledger.leases = append(l.ledger.leases, l)
	return nil
}

func (l *Lease) start() {
	l.resumeEvictions = l.guard.PauseEvictions(l.job.Pool)
	interval := pollInterval
	if len(l.job.Datasets) == 0 {
		interval = fastInterval
	}
	l.endWatch = l.guard.watch(context.WithoutCancel(l.ctx), l.job.Pool.Name, interval, l.poll)
}

// pauseAfter keeps costly polls, such as those that start a process, to about a tenth of the time. They would
// otherwise starve the threads that sync the pool, which have the lowest priority.
func pauseAfter(poll, interval time.Duration) time.Duration {
	return max(interval, min(10*poll, pollInterval))
}

// watch calls poll repeatedly, with pauses of at least interval. end waits for a running call.
func (g *Guard) watch(ctx context.Context, pool string, interval time.Duration, poll func(context.Context) error) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for pause := interval; retry.Sleep(ctx, pause); {
			began := time.Now()
			// A canceled command could set the quota after its removal.
			g.logPoll(pool, poll(context.WithoutCancel(ctx)))
			pause = pauseAfter(time.Since(began), interval)
		}
	}()
	return func() {
		cancel()
		<-ended
	}
}

func (g *Guard) logPoll(pool string, err error) {
	if !errors.Is(err, context.Canceled) && g.logOnce.IsNewError(pool, err) {
		g.cfg.Log.WithError(err).WithField("pool", pool).Warn("cannot watch the free space, will retry")
	}
}

// poll stops the job if it has too much. It measures the jobs only after a notable change of the free space.
func (l *Lease) poll(ctx context.Context) error {
	if l.ctx.Err() != nil {
		return l.failWrites(ctx)
	}
	available, err := l.guard.available(ctx, l.job.Pool, l.job.top())
	if err != nil {
		return err
	}
	l.ledger.mu.Lock()
	defer l.ledger.mu.Unlock()
	if change := available - l.last.available; max(change, -change) < min(l.last.step(), l.last.left()/2) {
		return nil
	}
	return l.review(ctx, 0)
}

// review stops the job if at most marginBytes are left. The caller must hold the ledger's mutex.
func (l *Lease) review(ctx context.Context, marginBytes int64) error {
	r, err := l.read(ctx)
	if err != nil {
		return err
	}
	left := r.left()
	if left > marginBytes {
		if left, err = l.limit(ctx, r); err != nil {
			return err
		}
	}
	l.last = r
	if left <= marginBytes {
		l.stop(r)
	}
	return nil
}

// stop ends the job, and remembers its size. The caller must hold the ledger's mutex.
func (l *Lease) stop(r reading) {
	if l.stopped != nil {
		return
	}
	l.stopped = l.guard.exhausted(l.job.Pool, fmt.Errorf("it was stopped after %s, because pool %q has only %s of space left", rounded(l.taken), l.job.Pool.Name, rounded(r.available)))
	if l.job.Key != "" {
		l.ledger.stops[l.job.Key] = stop{max(l.taken, l.ledger.stops[l.job.Key].takenBytes), time.Now()}
	}
	l.cancel(l.stopped)
}

// blockBytes is the largest block that Tarn's volumes normally write. A failed write can leave that much unused.
const blockBytes = 1 << 20

// Explain replaces the error of a job that has run out of space with fault.Exhausted, because a zvol reports its
// quota only as an I/O error. The job's data must still exist.
func (l *Lease) Explain(err error) error {
	if l == nil {
		return err
	}
	l.ledger.mu.Lock()
	defer l.ledger.mu.Unlock()
	l.hasReturned = true
	if err == nil {
		return nil
	}
	if l.ctx.Err() == nil && l.last.isTight() {
		if failure := l.review(l.ctx, min(blockBytes, l.last.allowance(l.last.taken)/8)); failure != nil {
			return errors.Join(err, failure)
		}
	}
	if l.stopped != nil {
		return l.stopped
	}
	return err
}

// End returns the job's share. The caller must first remove the data of a failed job, or the trash could yield to it.
func (l *Lease) End() {
	if l == nil {
		return
	}
	l.endWatch()
	l.cancel(nil)
	defer l.resumeEvictions()
	l.ledger.mu.Lock()
	defer l.ledger.mu.Unlock()
	l.ledger.leases = slices.DeleteFunc(l.ledger.leases, func(other *Lease) bool { return other == l })
	l.liftQuota(l.ctx)
}
