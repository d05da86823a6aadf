package sweep

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
)

const (
	// DefaultOrphanTimeout allows for a logout from a server that does not respond.
	DefaultOrphanTimeout = 40 * time.Second
	// LockWait is how long a call should wait for the lock of a target while Sweep is removing
	// an orphaned session of that target.
	LockWait = 5 * time.Second
	// A sweep that makes no progress for stuckLimit is reported as stuck. The limit must be
	// longer than DefaultOrphanTimeout plus the time needed to read the stage records.
	stuckLimit   = 3 * time.Minute
	beatInterval = 10 * time.Second
	// workers is the number of orphans removed in parallel, so that one unresponsive server
	// does not delay the rest.
	workers = 4
)

// Config holds the settings and dependencies of a Sweeper.
type Config struct {
	// Attachers are keyed by protocol. Only an attach.DiskAttacher can have orphans.
	Attachers map[string]attach.Attacher
	Records   stagerecord.Store
	// Operations must be the table in which the node service locks targets.
	Operations *op.Table
	// Release removes whatever the node has stacked on an orphan's disk, unless it is mounted.
	Release func(ctx context.Context, orphan attach.Target) error
	// Follows reports whether the volumes of a pool can follow it to other hosts.
	Follows func(pool string) bool
	// Interval is the pause between two sweeps. The default is one minute.
	Interval time.Duration
	// OrphanTimeout limits the time for removing one orphan. After a timeout, the next sweep tries
	// again. Zero means DefaultOrphanTimeout.
	OrphanTimeout time.Duration
	Log           logrus.FieldLogger
}

// Sweeper removes the orphans of one node. It is safe for concurrent use.
type Sweeper struct {
	cfg          Config
	orphanErrors op.LogOnce
	counters     counters
	heartbeat    *op.Heartbeat
}

// New returns a Sweeper.
func New(cfg Config) *Sweeper {
	if cfg.Interval <= 0 {
		cfg.Interval = time.Minute
	}
	if cfg.OrphanTimeout <= 0 {
		cfg.OrphanTimeout = DefaultOrphanTimeout
	}
	return &Sweeper{cfg: cfg, heartbeat: op.NewHeartbeat("the sweep", stuckLimit)}
}

// Run calls Sweep immediately and then every Config.Interval, until ctx ends.
func (s *Sweeper) Run(ctx context.Context) {
	var logOnce op.LogOnce
	s.heartbeat.Run(ctx, beatInterval, func() time.Duration {
		err := s.Sweep(ctx)
		s.counters.addSweep(err)
		s.countStaged()
		if ctx.Err() == nil && logOnce.IsNewError("sweep", err) {
			s.cfg.Log.WithError(err).Warn("cannot list orphaned iSCSI sessions")
		}
		return s.cfg.Interval
	})
}

// Sweep removes orphans. If an orphan might be in use or cannot be removed, Sweep skips it and
// logs one warning. Sweep never unmounts or accesses a mounted filesystem.
//
// If Sweep cannot list the sessions or stage records, it removes nothing and returns an
// error.
func (s *Sweeper) Sweep(ctx context.Context) error {
	orphans, err := s.listOrphans(ctx)
	if err != nil {
		return err
	}
	s.counters.setOrphans(len(orphans))
	current := map[string]bool{}
	var group errgroup.Group
	group.SetLimit(workers)
	for _, o := range orphans {
		current[o.Target.Key()] = true
		group.Go(func() error { s.removeOrphan(ctx, o); return nil })
	}
	s.orphanErrors.Retain(current)
	return group.Wait()
}

// orphan is an attachment without a stage record.
type orphan struct {
	attach.Attachment
	attacher attach.DiskAttacher
}

// listOrphans returns this driver instance's attachments that have no stage record. It reads
// the attachments first and the records second. Stage writes the record before attaching, so
// with this order a volume that is being staged is never mistaken for an orphan.
func (s *Sweeper) listOrphans(ctx context.Context) ([]orphan, error) {
	var all []orphan
	for _, protocol := range slices.Sorted(maps.Keys(s.cfg.Attachers)) {
		l, ok := s.cfg.Attachers[protocol].(attach.DiskAttacher)
		if !ok {
			continue
		}
		list, err := l.Attachments(ctx)
		if err != nil {
			return nil, err
		}
		for _, a := range list {
			all = append(all, orphan{a, l})
		}
	}
	s.counters.setSessions(all)
	if len(all) == 0 {
		return nil, nil
	}
	claimed, err := s.stagedTargets()
	if err != nil {
		return nil, err
	}
	var orphans []orphan
	for _, o := range all {
		if !claimed[o.Target.Key()] {
			orphans = append(orphans, o)
		}
	}
	return orphans, nil
}

// stagedTargets returns the keys of the targets in all stage records. It includes the records of
// volumes that are no longer mounted, because Unstage is responsible for detaching those
// volumes.
func (s *Sweeper) stagedTargets() (map[string]bool, error) {
	records, err := s.cfg.Records.ListStages("")
	if err != nil {
		return nil, err
	}
	claimed := map[string]bool{}
	for _, r := range records {
		claimed[r.Target.Key()] = true
	}
	return claimed, nil
}

// removeOrphan detaches an orphaned target. It locks the target, so that Stage cannot
// attach it at the same time. If a child process hangs and cannot be killed, removeOrphan
// still returns after OrphanTimeout, but the target stays locked until the process exits.
func (s *Sweeper) removeOrphan(all context.Context, o orphan) {
	ctx, cancel := context.WithTimeout(all, s.cfg.OrphanTimeout)
	defer cancel()
	defer s.heartbeat.Beat()
	err := s.cfg.Operations.Do(ctx, op.Spec{
		What: "sweep", Keys: LockKeys(o.Target), Group: "orphans at " + o.Server, Background: true,
	}, func(ctx context.Context) error {
		claimed, err := s.stagedTargets()
		if err != nil || claimed[o.Target.Key()] {
			return err
		}
		if err := s.cfg.Release(ctx, o.Target); err != nil {
			return err
		}
		gone, err := o.attacher.DetachOrphan(ctx, o.Target)
		if len(gone) > 0 {
			s.counters.addRemoved()
			s.cfg.Log.WithFields(logrus.Fields{"target": o.Target.Key(), "removed": gone}).
				Warn("removed an orphaned session or its leftovers")
		}
		return err
	})
	switch {
	case err == nil, errors.Is(err, fault.Busy), all.Err() != nil:
		return
	case s.orphanErrors.Changed(o.Target.Key(), fmt.Sprint(fault.Kind(err))):
		s.cfg.Log.WithError(err).WithField("target", o.Target.Key()).Warn("cannot remove an orphaned session or its leftovers")
	}
}

// LockKeys returns the lock keys that keep Stage and Sweep from working on the same target
// at once.
func LockKeys(t attach.Target) []string {
	if t.Key() == "" {
		return nil
	}
	return []string{"target " + t.Key()}
}
