package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup/capture"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
)

const (
	tick = 10 * time.Second
	// The pause after a run doubles with each failure, up to maxPause. A volume that has become due since the last run
	// began has not failed yet, so it waits only for firstPause.
	firstPause, maxPause = 2 * time.Minute, 30 * time.Minute
	// A repository is read at least this often, to notice lost backups and the findings of other hosts.
	maxIdle = 24 * time.Hour
	// minHistory is below the shortest period, because a rule may keep only one backup.
	minHistory = 30 * time.Minute
)

// Run backs up the volumes that are due, until ctx ends. A slow target does not delay another.
func (s *Service) Run(ctx context.Context) {
	var all sync.WaitGroup
	for _, t := range s.targets {
		sc := s.newSchedule(t)
		all.Go(func() {
			op.Every(ctx, tick, func() bool { sc.step(ctx); return true })
			sc.background.Wait()
		})
		all.Go(func() { s.repeat(ctx, t, s.recordOnce) })
		all.Go(func() { s.repeat(ctx, t, s.identify) })
	}
	all.Wait()
}

// schedule is the loop of one target.
type schedule struct {
	*Service
	target *targetState
	upkeep *upkeep
	// The last run began at lastStart, and ended at lastRun. tried has the UUIDs that were due at its start.
	lastStart, lastRun time.Time
	tried              map[string]bool
	pause              time.Duration
	// incomplete has the time of each newest backup that lacks files, by UUID. The volume's mark omits it.
	incomplete map[string]time.Time
	// background has the slow uploads and the upkeep.
	background sync.WaitGroup
}

func (s *Service) newSchedule(t *targetState) *schedule {
	return &schedule{Service: s, target: t, upkeep: &upkeep{Service: s, target: t}}
}

// step starts no process unless there is work.
func (s *schedule) step(ctx context.Context) {
	t, now := s.target, s.cfg.Now()
	var pools []*pool.Pool
	protected, due, uploading, pause := map[string]bool{}, map[string]bool{}, t.queue.Volumes(), s.pause
	for _, p := range s.activePools() {
		s.capture.Scratch.Sweep(ctx, p, now)
		isUsed := false
		for _, v := range p.Protected() {
			if v.Policy.Backup != t.Name {
				continue
			}
			isUsed, protected[v.UUID] = true, true
			rule := v.Policy.BackupRule()
			needsBackup := rule.IsDue(v.LastBackup(), now) || v.HasMovedSinceBackup()
			if needsBackup && rule.IsDue(s.incomplete[v.UUID], now) && uploading[v.UUID] == nil {
				if due[v.UUID] = true; !s.tried[v.UUID] || rule.IsDue(s.lastStart, now) {
					pause = min(pause, firstPause)
				}
			}
		}
		if isUsed {
			pools = append(pools, p)
		}
	}
	t.mu.Lock()
	maps.DeleteFunc(t.uploadErrs, func(uuid string, _ error) bool { return !protected[uuid] })
	t.mu.Unlock()
	if len(pools) == 0 { // another host may have taken over
		t.set(&t.backupErr, nil, s.cfg.Log)
		t.set(&t.expiryErr, nil, s.cfg.Log)
		t.set(&t.upkeepErr, nil, s.cfg.Log)
		return
	}
	idle := now.Sub(s.lastRun).Abs()
	hasWork := len(due) > 0 || t.hasFailed() || idle >= maxIdle
	if !t.isStale.Swap(false) && (!hasWork || idle < pause) {
		return
	}
	err := t.holding(ctx, t.runLock, silently, func() error { s.runDue(ctx, pools); return nil })
	if s.lastStart, s.lastRun, s.tried = now, s.cfg.Now(), due; err != nil || t.hasFailed() {
		s.pause = min(2*max(s.pause, firstPause), maxPause)
	} else {
		s.pause = firstPause
	}
}

func (t *targetState) hasFailed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.backupErr != nil || t.expiryErr != nil || t.upkeepErr != nil || len(t.uploadErrs) > 0
}

func (s *Service) activePools() (list []*pool.Pool) {
	for _, p := range s.cfg.Volumes.Pools().All() {
		if p.Err() == nil {
			list = append(list, p)
		}
	}
	return list
}

func (s *schedule) runDue(ctx context.Context, pools []*pool.Pool) {
	// A new repository gets no upkeep, so that the first backups of other hosts do not meet its lock.
	t, isNew := s.target, true
	s.incomplete = map[string]time.Time{}
	done, err := s.backUp(ctx, t, pools, silently, func(v *record.Volume, series catalog.Series) bool {
		isNew = isNew && (len(series) == 0 || s.cfg.Now().Sub(series[0].Time).Abs() < minHistory)
		if e := series.Newest(); !e.IsComplete() && !e.Damaged {
			s.incomplete[v.UUID] = e.Time
		}
		// The newest backup decides to which claim all of a volume's backups belong.
		lacksNewClaim := v.HasMovedSinceBackup() && series.Newest().IsComplete()
		return series.Newest().Damaged || lacksNewClaim || v.Policy.BackupRule().IsDue(series.Newest().Time, s.cfg.Now())
	})
	t.set(&t.backupErr, errors.Join(err, summarize(done.Outcomes)), s.cfg.Log)
	for _, outcome := range done.Background {
		s.background.Go(func() { s.finishSlow(ctx, <-outcome) })
	}
	if err != nil || !t.upkeepLock.tryTake() {
		return
	}
	s.background.Go(func() {
		defer t.upkeepLock.release()
		if u := s.upkeep; !isNew || !u.failed.IsZero() {
			u.attempt(func() error { return u.run(ctx) })
		}
	})
}

// finishSlow catches up on the removals, before the volume's next upload postpones them again.
func (s *schedule) finishSlow(ctx context.Context, o capture.Outcome) {
	t, u := s.target, s.upkeep
	if isFailure(o) {
		t.mu.Lock()
		t.uploadErrs[o.Volume.UUID] = o.Err
		t.mu.Unlock()
	}
	s.settleSlow(ctx, t, o, func() {
		if t.upkeepLock.tryTake() {
			defer t.upkeepLock.release()
			if u.needsPrune {
				u.attempt(func() error { return u.pruneLocked(ctx) })
			}
		}
	})
}

// isFailure is false for an interrupted backup, which stays due.
func isFailure(o capture.Outcome) bool { return o.Err != nil && !errors.Is(o.Err, fault.Aborted) }

// summarize returns the first failure.
func summarize(outcomes []capture.Outcome) error {
	var failures []error
	for _, o := range outcomes {
		if isFailure(o) {
			failures = append(failures, o.Err)
		}
	}
	if len(failures) > 1 {
		return fmt.Errorf("%w (%d volumes have failed)", failures[0], len(failures))
	}
	return errors.Join(failures...)
}
