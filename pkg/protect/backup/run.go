package backup

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/protect/backup/capture"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
)

// BackUp backs up the selected volumes now.
func (s *Service) BackUp(ctx context.Context, scope Scope, progress Progress) (r Result, err error) {
	targets, err := s.find(scope.Target)
	if err != nil {
		return r, err
	}
	volumes, err := s.selectProtected(ctx, scope, targets, &r)
	if err != nil {
		return r, err
	}
	var mu sync.Mutex // slow uploads report at the same time
	serialized := func(p admin.Progress) {
		mu.Lock()
		defer mu.Unlock()
		progress(p)
	}
	// A slow target does not delay another.
	var commands []*command
	for _, t := range targets {
		if own := slices.DeleteFunc(slices.Clone(volumes), func(v *record.Volume) bool { return v.Policy.Backup != t.Name }); len(own) > 0 {
			c := &command{Service: s, target: t, progress: serialized, result: &r}
			c.begin(ctx, own)
			commands = append(commands, c)
		}
	}
	for _, c := range commands {
		c.finish(ctx)
	}
	return r, nil
}

// command is the part of BackUp for one target.
type command struct {
	*Service
	target   *targetState
	progress Progress
	result   *Result
	// slow has the command's own uploads in the background.
	slow []<-chan capture.Outcome
	// postponed has the volumes that an earlier run is still uploading.
	postponed []*record.Volume
}

// begin returns when only slow uploads remain.
func (c *command) begin(ctx context.Context, volumes []*record.Volume) {
	t, wanted := c.target, map[string]bool{}
	for _, v := range volumes {
		wanted[v.ID.String()] = true
	}
	pools := slices.DeleteFunc(c.cfg.Volumes.Pools().All(), func(p *pool.Pool) bool {
		return !slices.ContainsFunc(volumes, func(v *record.Volume) bool { return v.ID.Pool == p.Name })
	})
	if c.postponed = nil; len(pools) == 0 {
		return
	}
	c.result.fail(t.holding(ctx, t.runLock, c.progress, func() error {
		done, err := c.backUp(ctx, t, pools, c.progress, func(v *record.Volume, _ catalog.Series) bool { return wanted[v.ID.String()] })
		c.slow, c.postponed = done.Background, slices.DeleteFunc(done.Skipped, func(v *record.Volume) bool { return !wanted[v.ID.String()] })
		for _, o := range done.Outcomes {
			c.add(o)
		}
		return err
	}))
}

// finish waits for the slow uploads, and then backs up the postponed volumes.
func (c *command) finish(ctx context.Context) {
	t := c.target
	for len(c.slow)+len(c.postponed) > 0 {
		for _, outcome := range c.slow {
			o := <-outcome
			c.settleSlow(ctx, t, o, func() {})
			c.add(o)
		}
		c.slow = nil
		for _, v := range c.postponed {
			if left := t.queue.Volumes()[v.UUID]; left != nil {
				if err := t.await(ctx, left, c.progress); err != nil {
					c.result.fail(err)
					return
				}
			}
		}
		c.begin(ctx, c.postponed)
	}
	if len(c.result.Backups) > 0 { // a failed run has already named the cause
		c.result.fail(c.recordOnce(ctx, t))
	}
	c.result.warn(t.Damage())
	c.result.warn(t.Mismatch(c.cfg.Now()))
	t.mu.Lock()
	defer t.mu.Unlock()
	c.result.warn(report.ErrorText(t.expiryErr))
	if t.backupErr != nil && len(c.result.Backups) > 0 {
		t.isStale.Store(true) // the problem may have ended
	}
}

func (c *command) add(o capture.Outcome) {
	if c.result.fail(o.Err); o.Backup != nil {
		c.result.add(c.target, catalog.Entry{Backup: *o.Backup}).Unchanged = o.IsIdle
		c.result.fail(o.Backup.CheckComplete())
		c.result.warn(o.Backup.UnreadableWarning())
	}
}

func isSelected(s catalog.Selection, v *record.Volume) bool {
	return s.Matches(v.ID.String(), v.UUID, record.ReadOwner(v.Dataset))
}

// selectProtected returns the selected volumes that have one of the targets. It reports all that cannot be backed up.
func (s *Service) selectProtected(ctx context.Context, scope Scope, targets []*targetState, r *Result) (list []*record.Volume, err error) {
	if s.cfg.Volumes == nil {
		return nil, errNoDaemon
	}
	volumes, unreadable := s.listVolumes(ctx)
	for _, v := range volumes {
		switch {
		case !isSelected(scope.Selection, v):
		case slices.ContainsFunc(targets, func(t *targetState) bool { return t.Name == v.Policy.Backup }):
			list = append(list, v)
		case v.Policy.Backup != "" && scope.Target == "":
			r.fail(fault.New(fault.Precondition, "cannot back up volume %s: its target %s is not configured", v.ID, v.Policy.Backup))
		default:
			r.fail(v.PolicyErr)
		}
	}
	for _, part := range scope.Parts() {
		if !slices.ContainsFunc(list, func(v *record.Volume) bool { return isSelected(part, v) }) {
			r.fail(fault.New(fault.NotFound, "this host backs up nothing for %s: see `tarn volumes`, and set a target with `tarn protect`", part))
		}
	}
	if len(scope.Names) == 0 || len(r.Failures) > 0 {
		r.fail(unreadable)
	}
	return list, nil
}

// listVolumes returns the volumes of the pools that are on this host, even if one pool fails.
func (s *Service) listVolumes(ctx context.Context) (all []*record.Volume, unreadable error) {
	pools := s.cfg.Volumes.Pools()
	for _, p := range pools.All() {
		if p.ImportState().IsAbsent() {
			continue
		}
		var list []*record.Volume
		err := p.Err()
		if err == nil {
			list, err = op.Get(ctx, pools.Read("list", p.Name), p.ListVolumes)
		}
		all, unreadable = append(all, list...), errors.Join(unreadable, err)
	}
	return all, unreadable
}

// backUp runs the backups, and then the retention of the volumes that have succeeded. The caller must hold
// the target's runLock, and must pass the outcome of each slow upload to settleSlow.
func (s *Service) backUp(ctx context.Context, t *targetState, pools []*pool.Pool, progress Progress, wants func(*record.Volume, catalog.Series) bool) (all capture.Report, err error) {
	for _, p := range pools {
		done, failure := s.capture.Run(ctx, capture.Request{Pool: p, Target: t.Target, Queue: t.queue, Wants: wants, Progress: progress})
		all.Outcomes, all.Background, all.Skipped = append(all.Outcomes, done.Outcomes...), append(all.Background, done.Background...), append(all.Skipped, done.Skipped...)
		err = errors.Join(err, failure)
	}
	s.settle(ctx, t, all.Outcomes...)
	return all, err
}

// settleSlow calls settle and then next, and holds the target's runLock across both.
func (s *Service) settleSlow(ctx context.Context, t *targetState, o capture.Outcome, next func()) {
	err := t.holding(ctx, t.runLock, silently, func() error {
		s.settle(ctx, t, o)
		next()
		return nil
	})
	if err != nil {
		s.cfg.Log.WithError(err).WithField("volume", o.Volume.ID.String()).Debug("retention remains for the next backup")
	}
}

// settle logs the outcomes, and applies the retention. The caller must hold the target's runLock.
func (s *Service) settle(ctx context.Context, t *targetState, outcomes ...capture.Outcome) {
	for _, o := range outcomes {
		log := s.cfg.Log.WithFields(logrus.Fields{"volume": o.Volume.ID.String(), "target": t.Name})
		if o.Err != nil {
			log.WithError(o.Err).Warn("backup failed")
			continue
		}
		t.mu.Lock()
		delete(t.uploadErrs, o.Volume.UUID)
		t.mu.Unlock()
		t.unexpired[o.Volume.UUID] = true
		if err := o.Backup.CheckComplete(); err != nil {
			log.WithError(err).Warn("backup is incomplete")
		} else if !o.IsIdle {
			log.WithField("state", o.Backup.Time.Format(time.RFC3339)).Info("backed up volume")
		}
	}
	// An interrupted restic can leave its lock, which other hosts must respect. After a drain, no later run removes it.
	if slices.ContainsFunc(outcomes, func(o capture.Outcome) bool { return errors.Is(o.Err, fault.Aborted) }) {
		if err := t.Repository.Unlock(ctx); err != nil {
			s.cfg.Log.WithError(err).WithField("target", t.Name).Warn("cannot remove the lock of an interrupted backup")
		}
	}
	s.expire(ctx, t)
}
