package backup

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/backup/capture"
	"github.com/tarn-csi/tarn/pkg/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

const (
	tick = 10 * time.Second
	// The pause after a run doubles with each failure.
	firstPause, maxPause = 2 * time.Minute, 30 * time.Minute
	// A repository is read at least this often, to notice lost backups and the findings of other hosts.
	maxIdle = 24 * time.Hour
	// A failed verification or prune waits longer, because each attempt can download much data.
	upkeepPause = 6 * time.Hour
	// minHistory is below the shortest period, because a rule may keep only one backup.
	minHistory = 30 * time.Minute
)

// Run backs up the volumes that are due, until ctx ends. A slow target does not delay another.
func (s *Service) Run(ctx context.Context) {
	var all sync.WaitGroup
	for _, l := range s.lanes {
		sc := &schedule{Service: s, lane: l}
		all.Go(func() { op.Every(ctx, tick, func() bool { sc.step(ctx); return true }) })
	}
	all.Wait()
}

// schedule is the loop of one target.
type schedule struct {
	*Service
	lane    *lane
	lastRun time.Time
	pause   time.Duration
	// failedUpkeep is the time at which keepUp last failed.
	failedUpkeep time.Time
	// needsPrune is true from a verification until a prune has succeeded.
	needsPrune bool
}

// step starts no process unless there is work.
func (s *schedule) step(ctx context.Context) {
	l, now := s.lane, s.cfg.Now()
	var pools []*pool.Pool
	isDue := false
	for _, p := range s.activePools() {
		s.capture.Scratch.Sweep(ctx, p, now)
		isUsed := false
		for _, v := range p.Protected() {
			if v.Policy.Backup == l.Name {
				isUsed, isDue = true, isDue || v.Policy.BackupRule().IsDue(v.LastBackup(), now)
			}
		}
		if isUsed {
			pools = append(pools, p)
		}
	}
	if len(pools) == 0 { // another host may have taken over
		l.set(&l.backupErr, nil, s.cfg.Log)
		l.set(&l.expiryErr, nil, s.cfg.Log)
		l.set(&l.upkeepErr, nil, s.cfg.Log)
		return
	}
	idle := now.Sub(s.lastRun).Abs()
	hasWork := isDue || l.hasFailed() || idle >= maxIdle
	if !l.isStale.Swap(false) && (!hasWork || idle < s.pause) {
		return
	}
	err := l.inTurn(ctx, func(admin.Progress) {}, func() error { s.runDue(ctx, pools); return nil })
	if s.lastRun = s.cfg.Now(); err != nil || l.hasFailed() {
		s.pause = min(2*max(s.pause, firstPause), maxPause)
	} else {
		s.pause = firstPause
	}
}

func (l *lane) hasFailed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.backupErr != nil || l.expiryErr != nil || l.upkeepErr != nil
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
	l, isNew := s.lane, s.failedUpkeep.IsZero()
	outcomes, err := s.backUp(ctx, l, pools, func(admin.Progress) {}, func(v *record.Volume, series catalog.Series) bool {
		isNew = isNew && (len(series) == 0 || s.cfg.Now().Sub(series[0].Time).Abs() < minHistory)
		return series.Newest().Damaged || v.Policy.BackupRule().IsDue(series.Newest().Time, s.cfg.Now())
	})
	l.set(&l.backupErr, errors.Join(err, summarize(outcomes)), s.cfg.Log)
	if err != nil || isNew || l.restores.Load() > 0 || s.cfg.Now().Sub(s.failedUpkeep).Abs() < upkeepPause {
		return
	}
	if err = s.keepUp(ctx); err != nil {
		s.failedUpkeep = s.cfg.Now()
	}
	l.set(&l.upkeepErr, err, s.cfg.Log)
}

// summarize returns the first failure. An interrupted backup stays due, and is not a failure.
func summarize(outcomes []capture.Outcome) error {
	var failures []error
	for _, o := range outcomes {
		if o.Err != nil && !errors.Is(o.Err, fault.Aborted) {
			failures = append(failures, o.Err)
		}
	}
	if len(failures) > 1 {
		return fmt.Errorf("%w (%d volumes have failed)", failures[0], len(failures))
	}
	return errors.Join(failures...)
}

// keepUp verifies and prunes the repository once a week.
func (s *schedule) keepUp(ctx context.Context) error {
	l := s.lane
	c, err := l.Load(ctx)
	if err != nil {
		return err
	}
	if subset, isDue := l.DueSubset(c, s.cfg.Now()); isDue {
		if c, err = l.Verify(ctx, subset, s.cfg.Now()); err != nil {
			return err
		}
		if s.needsPrune = !l.AppendOnly; c.Damage() != "" {
			l.isStale.Store(true)
		}
	}
	if !s.needsPrune || c.Damage() != "" || l.restores.Load() > 0 {
		return nil
	}
	err = l.prune(ctx)
	s.needsPrune = err != nil
	return err
}

func (l *lane) prune(ctx context.Context) error {
	if err := l.Repository.Prune(ctx); err != nil {
		return fmt.Errorf("cannot free the space of removed backups in target %s: %w", l.Name, err)
	}
	return nil
}
