package schedule

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/retention"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// checkInterval can be short, because a check starts no process unless a volume is due.
	checkInterval = 10 * time.Second
	// retryInterval is the pause after a failure, and between the looks at a blank disk that a node may format.
	retryInterval = 5 * time.Minute
)

// Config holds the dependencies of a Scheduler.
type Config struct {
	ZFS  pool.Snapshots
	Room *room.Guard
	Log  logrus.FieldLogger
}

// Scheduler runs the schedules of all pools.
type Scheduler struct {
	cfg   Config
	pools *pool.Set

	mu sync.Mutex
	// results is keyed by pool and by dataset. An inner map is replaced, and never changed.
	results map[*pool.Pool]map[string]result
}

// result describes the last pass over a volume.
type result struct {
	uuid     string
	rule     retention.Rule
	at       time.Time
	err      error
	wasBlank bool
}

func (last result) isDue(r *record.Volume, now time.Time) bool {
	hasChanged := last.uuid != r.UUID || last.rule != r.Policy.Snapshots
	awaitsMkfs := last.wasBlank && !record.IsUnused(r.Dataset)
	needsRetry := (last.err != nil || awaitsMkfs) && now.Sub(last.at).Abs() >= retryInterval
	return hasChanged || last.rule.IsDue(last.at, now) || needsRetry
}

// New returns a Scheduler.
func New(cfg Config, pools *pool.Set) *Scheduler {
	return &Scheduler{cfg: cfg, pools: pools, results: map[*pool.Pool]map[string]result{}}
}

// Run calls Check for each pool until ctx ends. A hung pool does not delay the others.
func (s *Scheduler) Run(ctx context.Context) {
	var loops sync.WaitGroup
	for _, p := range s.pools.All() {
		loops.Go(func() {
			op.Every(ctx, checkInterval, func() bool {
				s.Check(ctx, p, time.Now())
				return true
			})
		})
	}
	loops.Wait()
}

// Check runs a pass if the pool is served and one of its volumes is due. Outcomes reports the errors.
func (s *Scheduler) Check(ctx context.Context, p *pool.Pool, now time.Time) {
	if p.Err() != nil {
		return
	}
	before, after := s.resultsOf(p), map[string]result{}
	var due []*record.Volume
	for _, r := range scheduled(p) {
		last := before[r.Dataset.Name]
		after[r.Dataset.Name] = last
		if last.isDue(r, now) {
			due = append(due, r)
		}
	}
	if len(due) == 0 {
		return
	}
	ctx, end := p.BeginJob(ctx, volume.ID{Pool: p.Name})
	defer end()
	ps, err := s.runPass(ctx, p, due, now)
	if ctx.Err() != nil || errors.Is(err, fault.Busy) || errors.Is(err, fault.Unavailable) {
		return // a drain or a rollback has come first, so the next check tries again
	}
	for _, r := range due {
		name := r.Dataset.Name
		after[name] = result{r.UUID, r.Policy.Snapshots, now, cmp.Or(err, ps.failures[name]), ps.blank[name]}
		if err := after[name].err; err != nil && before[name].err == nil {
			s.pools.Log(r.ID).WithError(err).Error("cannot follow the snapshot schedule, will retry")
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.results[p] = after
}

func (s *Scheduler) runPass(ctx context.Context, p *pool.Pool, due []*record.Volume, now time.Time) (pass, error) {
	timeout := pool.MaxListFactor * s.pools.ListTimeout(p.Name)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	spec := op.Spec{What: "take scheduled snapshots", Keys: []string{pool.ScheduleKey(p.Name)}, Timeout: timeout, Background: true}
	return op.Get(ctx, s.pools.Operation(p.Name, spec), func(ctx context.Context) (pass, error) {
		ps := pass{Config: s.cfg, pool: p, now: now, failures: map[string]error{}, blank: map[string]bool{}}
		return ps, ps.run(ctx, due)
	})
}

func scheduled(p *pool.Pool) []*record.Volume {
	return slices.DeleteFunc(p.Protected(), func(r *record.Volume) bool { return r.Policy.Snapshots.IsZero() })
}

func (s *Scheduler) resultsOf(p *pool.Pool) map[string]result {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.results[p]
}

// Outcomes returns the error of each volume's last pass, or nil after a success, by ID. It starts no process.
func (s *Scheduler) Outcomes() map[string]error {
	outcomes := map[string]error{}
	for _, p := range s.pools.All() {
		results := s.resultsOf(p)
		for _, r := range scheduled(p) {
			if last := results[r.Dataset.Name]; last.uuid == r.UUID {
				outcomes[r.ID.String()] = last.err
			}
		}
	}
	return outcomes
}
