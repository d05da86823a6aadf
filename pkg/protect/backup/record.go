package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup/identity"
)

// This file has the background loops that cannot wait for a backup run, because a run can take hours.

// repeat calls step until ctx ends. The pause after a failure doubles each time.
func (s *Service) repeat(ctx context.Context, t *targetState, step func(context.Context, *targetState) error) {
	var failed time.Time
	var pause time.Duration
	op.Every(ctx, tick, func() bool {
		if s.cfg.Now().Sub(failed).Abs() < pause {
			return true
		}
		if err := step(ctx, t); err == nil {
			pause = 0
		} else {
			failed, pause = s.cfg.Now(), min(max(2*pause, firstPause), maxPause)
		}
		return true
	})
}

// identify keeps the ID of a target's repository ready for the saved keys, and compares it with the restored ones.
func (s *Service) identify(ctx context.Context, t *targetState) error {
	err := t.identity.Refresh(ctx)
	if err != nil && ctx.Err() == nil && !errors.Is(err, identity.ErrChanged) {
		s.cfg.Log.WithError(err).WithField("target", t.Name).Warn("cannot identify the repository, will retry")
	}
	return s.reportChange(t, err)
}

// reportChange updates the problem after a comparison of the IDs, and returns its error.
func (s *Service) reportChange(t *targetState, err error) error {
	if isDefinite := err == nil || errors.Is(err, identity.ErrChanged); isDefinite {
		t.set(&t.changeErr, err, s.cfg.Log)
	}
	return err
}

// recordOnce brings the choices in a target up to date. A failure is a problem if a volume uses the target.
func (s *Service) recordOnce(ctx context.Context, t *targetState) error {
	return t.holding(ctx, t.recordLock, silently, func() error {
		var volumes []*record.Volume
		var unread error
		for _, p := range s.activePools() {
			live, err := p.ProtectedNow(ctx)
			volumes, unread = slices.Concat(volumes, live, withRecordableChoice(p)), errors.Join(unread, err)
		}
		err := errors.Join(t.recorder.Step(ctx, volumes), unread)
		if err != nil {
			err = fmt.Errorf("cannot record which volumes the claims use, so a restore could return earlier data: %w", err)
		}
		// A former target may be read-only by now.
		if isUsed := slices.ContainsFunc(volumes, func(v *record.Volume) bool { return v.Policy.Backup == t.Name }); isUsed {
			t.set(&t.recordErr, err, s.cfg.Log)
		} else {
			t.set(&t.recordErr, nil, s.cfg.Log)
		}
		return err
	})
}

// withRecordableChoice returns the volumes in the trash that a claim can get back, and the discarded ones.
func withRecordableChoice(p *pool.Pool) []*record.Volume {
	return slices.DeleteFunc(slices.Clone(p.Index.ListTombstones()), func(v *record.Volume) bool {
		return v.Trash == nil || !v.IsGuarded() && v.Trash.Reason != record.WasDiscarded
	})
}
