package backup

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/backup/capture"
	"github.com/tarn-csi/tarn/pkg/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/backup/target"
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
	// needsPrune is true from a verification until a prune has succeeded.
	needsPrune bool
}

// step starts no process unless there is work.
func (s *schedule) step(ctx context.Context) {
	l, now := s.lane, s.cfg.Now()
	var pools []*pool.Pool
	isDue := false
	for _, p := range s.activePools() {
		s.capture.Scratch.Sweep(ctx, p)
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
	hasFailed, idle := s.pause > firstPause, now.Sub(s.lastRun).Abs()
	if !l.isStale.Swap(false) && (idle < s.pause || !isDue && !hasFailed && idle < maxIdle) {
		return
	}
	err := l.inTurn(ctx, func(admin.Progress) {}, func() error { return s.runDue(ctx, pools) })
	if s.lastRun, s.pause = s.cfg.Now(), min(2*max(s.pause, firstPause), maxPause); err == nil {
		s.pause = firstPause
	}
}

func (s *Service) activePools() (list []*pool.Pool) {
	for _, p := range s.cfg.Volumes.Pools().All() {
		if p.Err() == nil {
			list = append(list, p)
		}
	}
	return list
}

func (s *schedule) runDue(ctx context.Context, pools []*pool.Pool) error {
	l := s.lane
	outcomes, err := s.backUp(ctx, l, pools, func(admin.Progress) {}, func(v *record.Volume, series catalog.Series) bool {
		return series.Newest().Damaged || v.Policy.BackupRule().IsDue(series.Newest().Time, s.cfg.Now())
	})
	failure := errors.Join(err, summarize(outcomes))
	l.set(&l.backupErr, failure, s.cfg.Log)
	if err == nil && l.restores.Load() == 0 {
		l.set(&l.upkeepErr, s.keepUp(ctx), s.cfg.Log)
	}
	return failure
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
	if subset, isDue := target.DueSubset(c, s.cfg.Now()); isDue {
		if c, err = l.Verify(ctx, subset, s.cfg.Now()); err != nil {
			return err
		}
		s.needsPrune = !l.AppendOnly
		l.isStale.Store(c.Damage() != "")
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
