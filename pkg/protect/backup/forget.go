package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
	"github.com/tarn-csi/tarn/pkg/protect/lineage"
)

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
	t, err := s.findOne(req.Target)
	if err != nil {
		return r, err
	}
	if err := t.CheckDeletable(); err != nil {
		return r, err
	}
	err = t.alone(ctx, progress, func() error {
		v, err := s.view(ctx, t, req.Scope, progress)
		if err != nil {
			return err
		}
		c := v.Catalog
		if err := t.checkForget(v, req); err != nil {
			return err
		}
		selected, err := r.selectRemovable(v, req)
		if err != nil {
			return err
		}
		for _, series := range selected {
			removed := req.choose(v, series)
			r.addAll(t, v, series, removed)
			r.warn(lentWarning(v, removed))
			r.warn(req.lastCopyWarning(v, series))
		}
		var ids []string
		for _, row := range r.Backups {
			ids = append(ids, row.ID)
		}
		var abandoned []string
		if req.givesUp() {
			abandoned = v.Abandoned(req.Installation, s.cfg.Now())
			r.warnOfRemoval(len(c.Unreadable), "unreadable receipts and their data")
			r.warnOfRemoval(len(abandoned), "restic snapshots without a receipt")
		}
		if !req.Apply {
			_, err := c.Remove(ids, req.givesUp())
			return err
		}
		defer t.isStale.Store(true)
		progress(admin.Progress{Total: 1, Text: fmt.Sprintf("removing %d backups", len(ids))})
		if err := t.Remove(ctx, c, ids, req.givesUp()); err != nil {
			return err
		}
		s.cfg.Log.WithField("target", t.Name).WithField("backups", len(ids)).Info("removed backups on request")
		r.warn(report.ErrorText(s.correctMarks(ctx, t)))
		r.fail(t.Repository.Forget(ctx, abandoned))
		if err := s.prune(ctx, t, c); errors.Is(err, target.ErrUnfinished) {
			r.warn(err.Error())
		} else if err != nil && c.KeepsDamage(ids) { // restic refuses to prune
			r.warn(fmt.Sprintf("target %s frees no space until its other damaged backups are removed too (%v)", t.Name, err))
		} else {
			r.fail(err)
		}
		_, err = t.Load(ctx)
		r.fail(err)
		return nil
	})
	return r, err
}

// givesUp reports whether the request also removes unreadable receipts, and data without a receipt. These can belong
// to any volume and time, so it takes --damaged without a filter for volumes or times.
func (req ForgetRequest) givesUp() bool {
	filtersVolumes := len(req.Names) > 0 || req.Namespace != ""
	filtersTimes := !req.Before.IsZero() || req.Expired
	return req.Damaged && !filtersVolumes && !filtersTimes
}

func (r *Result) warnOfRemoval(count int, what string) {
	if count > 0 {
		r.warn(fmt.Sprintf("this also removes %d %s, which restic alone may be able to restore", count, what))
	}
}

func (t *targetState) checkForget(c catalog.View, req ForgetRequest) error {
	switch {
	case t.restores.Load() > 0:
		return fault.New(fault.Busy, "a restore is reading target %s: retry when it has ended", t.Name)
	case c.Verification.Unrepaired != "":
		return fault.New(fault.Precondition, "%s", c.Damage())
	case len(req.Names) == 0:
		return nil
	}
	return t.checkFound(c, req.Selection)
}

// selectRemovable returns the selected volumes that are this installation's, or that the request names as another's.
func (r *Result) selectRemovable(v catalog.View, req ForgetRequest) (list []catalog.Series, _ error) {
	isUpkeep := len(req.Names) == 0 && req.Namespace == ""
	isKept := func(s catalog.Series) bool {
		if v.IsNamed(req.Selection, s) || v.MayRemove(s) {
			return false
		}
		maintainsAll := isUpkeep && v.IsCaretaker()
		return !maintainsAll
	}
	for _, part := range req.Parts() {
		all := v.Select(part)
		if !isUpkeep && len(all) > 0 && !slices.ContainsFunc(all, func(s catalog.Series) bool { return !isKept(s) }) {
			return nil, v.InstallationError(all)
		}
		rivals := slices.DeleteFunc(all, func(s catalog.Series) bool { return isKept(s) && v.Standing(s) != reassign.Earlier })
		if len(part.Names) > 0 && len(rivals) > 1 {
			return nil, v.AmbiguousError(rivals)
		}
	}
	others := map[string]bool{}
	for _, s := range v.Select(req.Selection) {
		if !isKept(s) {
			list = append(list, s)
		} else if len(req.choose(v, s)) > 0 {
			others[v.InstallationOf(s)] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(others)) {
		r.warn(fmt.Sprintf("the backups of installation %s stay: pass --installation %[1]s to remove them", name))
	}
	return list, nil
}

// lentWarning returns "" unless another volume was restored from one of the backups, and has no backup of its own.
func lentWarning(v catalog.View, removed catalog.Series) string {
	i := slices.IndexFunc(removed, func(e catalog.Entry) bool { return v.IsLent(e.Backup) })
	if i < 0 {
		return ""
	}
	return fmt.Sprintf("a volume was restored from the backup of %s from %s, and has no other yet: to keep its data safe, first run `tarn backup run`", removed[i].Label(), lineage.Stamp(removed[i].Time))
}

// choose returns the backups of a volume that meet the conditions.
func (req ForgetRequest) choose(v catalog.View, series catalog.Series) catalog.Series {
	list := slices.Clone(series)
	if req.Expired {
		list = v.Expired(series)
	}
	return slices.DeleteFunc(list, func(e catalog.Entry) bool { return req.keeps(v, series, e) })
}

// keeps reports whether a backup of a selected volume stays.
func (req ForgetRequest) keeps(v catalog.View, series catalog.Series, e catalog.Entry) bool {
	if req.keepsLastCopies() && v.IsLastCopy(series, e) {
		return true
	}
	if req.Damaged && !e.Damaged {
		return true
	}
	if isTooNew := !req.Before.IsZero() && !e.Time.Before(req.Before); isTooNew {
		return true
	}
	isUnconfirmed := req.Apply && !slices.Contains(req.Confirmed, e.ID())
	return isUnconfirmed
}
