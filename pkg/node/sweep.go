package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/attach"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
)

const (
	// orphanTimeout limits the time for removing one orphaned session. After a timeout, the next
	// sweep tries again.
	orphanTimeout = 40 * time.Second
	// sweepWait is how long Stage waits for the lock of an iSCSI target while Sweep is removing
	// an orphaned session of that target.
	sweepWait = 5 * time.Second
	// A sweep that makes no progress for sweepLimit is reported as stuck. The limit must be
	// longer than orphanTimeout plus the time needed to read the stage records.
	sweepLimit   = 3 * time.Minute
	beatInterval = 10 * time.Second
	// sweepWorkers is the number of orphans removed in parallel, so that one unresponsive server
	// does not delay the rest.
	sweepWorkers = 4
)

// Run calls Sweep immediately and then every Config.SweepInterval, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var logOnce op.LogOnce
	s.heartbeat.Run(ctx, beatInterval, func() time.Duration {
		err := s.Sweep(ctx)
		s.counters.addSweep(err)
		s.countStaged()
		if ctx.Err() == nil && logOnce.IsNewError("sweep", err) {
			s.Log.WithError(err).Warn("cannot list orphaned iSCSI sessions")
		}
		return s.SweepInterval
	})
}

// Sweep removes orphans. An orphan is an iSCSI session or open-iscsi node record that
// belongs to this driver instance but has no stage record. Orphans appear when a stage
// record is lost or the daemon is killed. If an orphan might be in use or cannot be removed,
// Sweep skips it and logs one warning. Sweep never unmounts or accesses a mounted
// filesystem.
//
// If Sweep cannot list the sessions or stage records, it removes nothing and returns an
// error.
func (s *Service) Sweep(ctx context.Context) error {
	orphans, err := s.listOrphans(ctx)
	if err != nil {
		return err
	}
	s.counters.setOrphans(len(orphans))
	current := map[string]bool{}
	var group errgroup.Group
	group.SetLimit(sweepWorkers)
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
func (s *Service) listOrphans(ctx context.Context) ([]orphan, error) {
	var all []orphan
	for _, protocol := range s.protocols() {
		l, ok := s.Attachers[protocol].(attach.DiskAttacher)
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
func (s *Service) stagedTargets() (map[string]bool, error) {
	records, err := s.records.ListStages("")
	if err != nil {
		return nil, err
	}
	claimed := map[string]bool{}
	for _, r := range records {
		claimed[r.Target.Key()] = true
	}
	return claimed, nil
}

// removeOrphan detaches an orphaned iSCSI target. It locks the target, so that Stage cannot
// attach it at the same time. If a child process hangs and cannot be killed, removeOrphan
// still returns after orphanTimeout, but the target stays locked until the process exits.
func (s *Service) removeOrphan(all context.Context, o orphan) {
	ctx, cancel := context.WithTimeout(all, s.orphanTimeout)
	defer cancel()
	defer s.heartbeat.Beat()
	err := s.Operations.Do(ctx, op.Spec{
		What: "sweep", Keys: targetKeys(o.Target), Group: "orphans at " + o.Server, Background: true,
	}, func(ctx context.Context) error {
		claimed, err := s.stagedTargets()
		if err != nil || claimed[o.Target.Key()] {
			return err
		}
		if err := s.removeOrphanedOverlay(ctx, o.Target); err != nil {
			return err
		}
		gone, err := o.attacher.DetachOrphan(ctx, o.Target)
		if len(gone) > 0 {
			s.counters.addRemoved()
			s.Log.WithFields(logrus.Fields{"target": o.Target.Key(), "removed": gone}).
				Warn("removed an orphaned iSCSI session or node record")
		}
		return err
	})
	switch {
	case err == nil, errors.Is(err, fault.Busy), all.Err() != nil:
		return
	case s.orphanErrors.Changed(o.Target.Key(), fmt.Sprint(fault.Kind(err))):
		s.Log.WithError(err).WithField("target", o.Target.Key()).Warn("cannot remove an orphaned iSCSI session or node record")
	}
}

// targetKeys returns the lock keys that keep Stage and Sweep from working on the same target
// at once.
func targetKeys(t attach.Target) []string {
	if t.Key() == "" {
		return nil
	}
	return []string{"target " + t.Key()}
}
