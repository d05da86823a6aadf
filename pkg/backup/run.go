package backup

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/backup/capture"
	"github.com/tarn-csi/tarn/pkg/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
)

// Result is the answer of each command. Commands print its rows as JSON, so their fields must stay compatible.
type Result struct {
	Backups []Row `json:"backups"`
	// Failures lists the volumes and targets for which the command has failed.
	Failures []string `json:"failures,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// Row describes a backup, and what the command did with it.
type Row struct {
	ID     string `json:"id"`
	Target string `json:"target"`
	catalog.Entry
	// Unchanged is true if a run did not have to read the volume.
	Unchanged bool `json:"unchanged,omitempty"`
	// Restored is the volume that a restore has made.
	Restored *record.Recoverable `json:"restored,omitempty"`
}

func (r *Result) add(l *lane, e catalog.Entry) *Row {
	r.Backups = append(r.Backups, Row{ID: e.ID(), Target: l.Name, Entry: e})
	return &r.Backups[len(r.Backups)-1]
}

func (r *Result) fail(err error) {
	if err != nil {
		r.Failures = append(r.Failures, err.Error())
	}
}

func (r *Result) warn(text string) {
	if text != "" {
		r.Warnings = append(r.Warnings, text)
	}
}

// BackUp backs up the selected volumes now.
func (s *Service) BackUp(ctx context.Context, scope Scope, progress Progress) (r Result, err error) {
	lanes, err := s.find(scope.Target)
	if err != nil {
		return r, err
	}
	volumes, err := s.selectProtected(ctx, scope, lanes, &r)
	if err != nil {
		return r, err
	}
	wants := func(v *record.Volume, _ catalog.Series) bool { return isSelected(scope.Selection, v) }
	for _, l := range lanes {
		pools := slices.DeleteFunc(s.cfg.Volumes.Pools().All(), func(p *pool.Pool) bool {
			return !slices.ContainsFunc(volumes, func(v *record.Volume) bool { return v.ID.Pool == p.Name && v.Policy.Backup == l.Name })
		})
		if len(pools) == 0 {
			continue
		}
		r.fail(l.inTurn(ctx, progress, func() error {
			outcomes, err := s.backUp(ctx, l, pools, progress, wants)
			for _, o := range outcomes {
				if r.fail(o.Err); o.Backup != nil {
					r.add(l, catalog.Entry{Backup: *o.Backup}).Unchanged = o.IsIdle
				}
			}
			r.warn(l.Damage())
			l.mu.Lock()
			defer l.mu.Unlock()
			r.warn(report.ErrorText(l.expiryErr))
			if l.backupErr != nil && len(r.Backups) > 0 {
				l.isStale.Store(true) // the problem may have ended
			}
			return err
		}))
	}
	return r, nil
}

func isSelected(s catalog.Selection, v *record.Volume) bool {
	return s.Matches(v.ID.String(), v.UUID, record.ReadOwner(v.Dataset))
}

// selectProtected returns the selected volumes that have one of the targets. It reports all that cannot be backed up.
func (s *Service) selectProtected(ctx context.Context, scope Scope, lanes []*lane, r *Result) (list []*record.Volume, err error) {
	if s.cfg.Volumes == nil {
		return nil, errNoDaemon
	}
	volumes, unreadable := s.listVolumes(ctx)
	for _, v := range volumes {
		switch {
		case !isSelected(scope.Selection, v):
		case slices.ContainsFunc(lanes, func(l *lane) bool { return l.Name == v.Policy.Backup }):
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

// backUp runs the backups, and then the retention of the volumes that have succeeded. The caller must have the turn.
func (s *Service) backUp(ctx context.Context, l *lane, pools []*pool.Pool, progress Progress, wants func(*record.Volume, catalog.Series) bool) (all []capture.Outcome, err error) {
	for _, p := range pools {
		outcomes, failure := s.capture.Run(ctx, capture.Request{Pool: p, Target: l.Target, Wants: wants, Progress: progress})
		all, err = append(all, outcomes...), errors.Join(err, failure)
	}
	for _, o := range all {
		log := s.cfg.Log.WithFields(logrus.Fields{"volume": o.Volume.ID.String(), "target": l.Name})
		if o.Err != nil {
			log.WithError(o.Err).Warn("backup failed")
			continue
		}
		if l.unexpired[o.Volume.UUID] = true; !o.IsIdle {
			log.WithField("state", o.Backup.Time.Format(time.RFC3339)).Info("backed up volume")
		}
	}
	// An interrupted restic can leave its lock, which other hosts must respect. After a drain, no later run removes it.
	if slices.ContainsFunc(all, func(o capture.Outcome) bool { return errors.Is(o.Err, fault.Aborted) }) {
		if err := l.Repository.Unlock(ctx); err != nil {
			s.cfg.Log.WithError(err).WithField("target", l.Name).Warn("cannot remove the lock of an interrupted backup")
		}
	}
	if len(l.unexpired) > 0 && l.restores.Load() == 0 {
		failure := l.Expire(ctx, slices.Collect(maps.Keys(l.unexpired)))
		if l.set(&l.expiryErr, failure, s.cfg.Log); failure == nil {
			clear(l.unexpired)
		}
	}
	return all, err
}
