package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
)

// List returns the backups of the selected volumes, including deleted ones and those of other hosts.
func (s *Service) List(ctx context.Context, scope Scope, progress Progress) (r Result, err error) {
	targets, err := s.find(scope.Target)
	for _, t := range targets {
		v, err := s.view(ctx, t, scope, progress)
		if r.fail(err); err != nil {
			continue
		}
		r.warn(report.ErrorText(t.identity.Check(ctx, v.Catalog)))
		r.warn(v.Damage())
		r.warn(t.Mismatch(s.cfg.Now()))
		r.warn(v.AskForName())
		if n := len(v.Abandoned(scope.Installation, s.cfg.Now())); n > 0 {
			r.warn(fmt.Sprintf("target %s has %d restic snapshots without a receipt, which can be the only copy of their data: restore what you need with restic alone, and remove them with `tarn backup forget --damaged`", t.Name, n))
		}
		list := v.Select(scope.Selection)
		for _, series := range list {
			r.warn(report.ErrorText(series.Newest().CheckComplete()))
			r.addAll(t, v, series, series)
		}
		if len(list) == 0 && scope.Installation == "" {
			r.warn(othersHint(v, scope.Selection))
		}
	}
	return r, err
}

// addAll adds some backups of a volume.
func (r *Result) addAll(t *targetState, v catalog.View, series, some catalog.Series) {
	origin, current := v.InstallationOf(series), v.Current(series).Newest().Volume
	for _, e := range some {
		row := r.add(t, e)
		row.Origin, row.ReadBack, row.Discarded = origin, v.ReadBack(e), !v.DiscardedAt(e.UUID).IsZero()
		if current != series.Newest().Volume {
			row.CurrentVolume = current
		}
	}
}

// othersHint returns "" unless a selection would match in another installation.
func othersHint(v catalog.View, s catalog.Selection) string {
	if s.Installation = catalog.AllInstallations; len(v.Select(s)) == 0 {
		return ""
	}
	return "only other installations have such backups: see `tarn backup list --installation all`"
}

// checkFound returns an error unless each name has backups.
func (t *targetState) checkFound(v catalog.View, s catalog.Selection) error {
	for _, part := range s.Parts() {
		if len(v.Select(part)) == 0 {
			return fault.New(fault.NotFound, "target %s has no backup of %s: %s", t.Name, part, cmp.Or(othersHint(v, part), v.Damage(), "see `tarn backup list`"))
		}
	}
	return nil
}

// VerifyRequest holds the arguments of Verify.
type VerifyRequest struct {
	Scope
	// Subset has the syntax of restic's --read-data-subset. If it is empty, all data is read.
	Subset string `json:"subset,omitempty"`
}

// Verify checks a whole repository, because volumes share data. It returns the backups of the selected volumes.
func (s *Service) Verify(ctx context.Context, req VerifyRequest, progress Progress) (r Result, err error) {
	t, err := s.findOne(req.Target)
	if err != nil {
		return r, err
	}
	c, err := s.verifyNow(ctx, t, req.Subset, progress)
	if err != nil {
		return r, err
	}
	reader, err := s.Reader(ctx)
	if err != nil {
		return r, err
	}
	v := c.View(reader)
	for _, series := range v.Select(req.Selection) {
		r.addAll(t, v, series, series)
	}
	r.fail(t.checkFound(v, req.Selection))
	r.warn(t.Mismatch(s.cfg.Now()))
	if damage := c.Damage(); damage != "" {
		r.fail(errors.New(damage))
		r.warn(report.ErrorText(t.holding(ctx, t.runLock, progress, func() error { return s.correctMarks(ctx, t) })))
	}
	return r, nil
}

// verifyNow runs a verification for a command.
func (s *Service) verifyNow(ctx context.Context, t *targetState, subset string, progress Progress) (c *catalog.Catalog, err error) {
	err = t.holding(ctx, t.upkeepLock, progress, func() (err error) {
		progress(admin.Progress{Total: 1, Text: "verifying target " + t.Name})
		if c, err = s.verify(ctx, t, subset, progress); err == nil {
			t.isStale.Store(true)
		}
		return err
	})
	return c, err
}
