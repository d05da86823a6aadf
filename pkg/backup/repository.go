package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/backup/target"
	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// List returns the backups of the selected volumes, including deleted ones and those of other hosts.
func (s *Service) List(ctx context.Context, scope Scope, progress Progress) (r Result, err error) {
	lanes, err := s.find(scope.Target)
	for _, l := range lanes {
		c, err := l.load(ctx, progress)
		if r.fail(err); err == nil {
			r.warn(c.Damage())
			if n := len(c.Abandoned(s.cfg.Now())); n > 0 {
				r.warn(fmt.Sprintf("target %s has %d restic snapshots of volumes without a complete backup: remove them with `tarn backup forget --damaged`", l.Name, n))
			}
			r.addAll(l, c.Select(scope.Selection))
		}
	}
	return r, err
}

func (r *Result) addAll(l *lane, list []catalog.Series) {
	for _, e := range slices.Concat(list...) {
		r.add(l, e)
	}
}

func (l *lane) load(ctx context.Context, progress Progress) (*catalog.Catalog, error) {
	progress(admin.Progress{Total: 1, Text: "reading the receipts of target " + l.Name})
	return l.Load(ctx)
}

// checkFound returns an error unless each name has backups.
func (l *lane) checkFound(c *catalog.Catalog, s catalog.Selection) error {
	for _, part := range s.Parts() {
		if len(c.Select(part)) == 0 {
			return fault.New(fault.NotFound, "target %s has no backup of %s: %s", l.Name, part, cmp.Or(c.Damage(), "see `tarn backup list`"))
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
	l, err := s.findOne(req.Target)
	if err != nil {
		return r, err
	}
	err = l.holding(ctx, l.upkeep, progress, func() error {
		progress(admin.Progress{Total: 1, Text: "verifying target " + l.Name})
		c, err := s.verify(ctx, l, req.Subset, progress)
		if err != nil {
			return err
		}
		l.isStale.Store(true)
		r.addAll(l, c.Select(req.Selection))
		r.fail(l.checkFound(c, req.Selection))
		if damage := c.Damage(); damage != "" {
			r.fail(errors.New(damage))
		}
		return nil
	})
	return r, err
}

// ForgetRequest selects the backups that meet all its conditions.
type ForgetRequest struct {
	Scope
	Before  time.Time `json:"before,omitzero"`
	Expired bool      `json:"expired,omitempty"`
	Damaged bool      `json:"damaged,omitempty"`
	// Without Apply, Forget only lists the backups. With it, Forget removes only those whose IDs are in Confirmed.
	Apply     bool     `json:"apply,omitempty"`
	Confirmed []string `json:"confirmed,omitempty"`
}

// Forget removes backups, and frees their space.
func (s *Service) Forget(ctx context.Context, req ForgetRequest, progress Progress) (r Result, err error) {
	l, err := s.findOne(req.Target)
	if err != nil {
		return r, err
	}
	if err := l.CheckDeletable(); err != nil {
		return r, err
	}
	err = l.alone(ctx, progress, func() error {
		c, err := l.load(ctx, progress)
		if err != nil {
			return err
		}
		if err := l.checkForget(c, req); err != nil {
			return err
		}
		var ids []string
		for _, e := range req.choose(c) {
			ids = append(ids, r.add(l, e).ID)
		}
		var abandoned []string
		if req.givesUp() {
			abandoned = c.Abandoned(s.cfg.Now())
			r.warnOfRemoval(len(c.Unreadable), "unreadable receipts and their data")
			r.warnOfRemoval(len(abandoned), "restic snapshots without a receipt")
		}
		if !req.Apply {
			_, err := c.Remove(ids, req.givesUp())
			return err
		}
		defer l.isStale.Store(true)
		progress(admin.Progress{Total: 1, Text: fmt.Sprintf("removing %d backups", len(ids))})
		if err := l.Remove(ctx, c, ids, req.givesUp()); err != nil {
			return err
		}
		s.cfg.Log.WithField("target", l.Name).WithField("backups", len(ids)).Info("removed backups on request")
		r.fail(l.Repository.Forget(ctx, abandoned))
		if err := s.prune(ctx, l, c); errors.Is(err, target.ErrUnfinished) {
			r.warn(err.Error())
		} else {
			r.fail(err)
		}
		_, err = l.Load(ctx)
		r.fail(err)
		return nil
	})
	return r, err
}

// givesUp reports whether the request includes what no readable receipt describes. That can have any volume and time.
func (req ForgetRequest) givesUp() bool {
	return req.Damaged && len(req.Names) == 0 && req.Namespace == "" && req.Before.IsZero() && !req.Expired
}

func (r *Result) warnOfRemoval(count int, what string) {
	if count > 0 {
		r.warn(fmt.Sprintf("this also removes %d %s, which restic alone may be able to restore", count, what))
	}
}

func (l *lane) checkForget(c *catalog.Catalog, req ForgetRequest) error {
	switch {
	case l.restores.Load() > 0:
		return fault.New(fault.Busy, "a restore is reading target %s: retry when it has ended", l.Name)
	case c.Verification.Unrepaired != "":
		return fault.New(fault.Precondition, "%s", c.Damage())
	case len(req.Names) == 0:
		return nil
	}
	for _, part := range req.Parts() {
		if rivals := c.Select(part); len(rivals) > 1 {
			return catalog.AmbiguousError(rivals)
		}
	}
	return l.checkFound(c, req.Selection)
}

func (req ForgetRequest) choose(c *catalog.Catalog) (list []catalog.Entry) {
	for _, series := range c.Select(req.Selection) {
		if req.Expired {
			series = series.Expired()
		}
		list = append(list, series...)
	}
	return slices.DeleteFunc(list, func(e catalog.Entry) bool {
		return req.Damaged && !e.Damaged || !req.Before.IsZero() && !e.Time.Before(req.Before) || req.Apply && !slices.Contains(req.Confirmed, e.ID())
	})
}
