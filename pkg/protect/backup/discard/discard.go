package discard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/reclaim"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
)

// ErrChanged means that nothing was removed, because the copy differs from the confirmed one.
var ErrChanged = fault.New(fault.Aborted, "the copy has changed since you confirmed: repeat the command")

// forgetTimeout limits the removal of a destroyed copy's backups, which continues if the command ends.
const forgetTimeout = time.Hour

// Result is the answer of Discard.
type Result struct {
	Warnings []string `json:"warnings,omitempty"`
}

// Discard moves a confirmed copy to the trash, or destroys it and then removes its backups.
func (s Service) Discard(ctx context.Context, req Request) (r Result, _ error) {
	confirmed := req.Copy
	removal := reclaim.Removal{
		IsKept: confirmed.IsKept(),
		Check:  func(ctx context.Context, v *record.Volume) error { return s.checkUnchanged(ctx, v, confirmed) },
	}
	if err := s.Volumes.Reclaimer().Remove(ctx, confirmed.Volume, removal); err != nil || confirmed.IsKept() {
		return r, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), forgetTimeout)
	defer cancel()
	if err := s.forgetBackups(ctx, req.Scope, confirmed.UUID); err != nil {
		r.Warnings = []string{fmt.Sprintf("the copy's own backups may remain, because %v: `tarn backup forget %s` removes them", err, confirmed.UUID)}
	}
	return r, nil
}

func (s Service) checkUnchanged(ctx context.Context, v *record.Volume, confirmed Copy) error {
	now, err := s.describe(ctx, v)
	if err = cmp.Or(err, now.CheckUnpublished()); err != nil {
		return err
	}
	now.Doubt = cmp.Or(now.Doubt, confirmed.Doubt) // the pool does not show the doubts about the backup or the original
	if now.Digest() != confirmed.Digest() {
		return ErrChanged
	}
	return nil
}

// forgetBackups removes only backups that have the same data as the original's. After a rollback, a copy without writes
// can have backups with writes.
func (s Service) forgetBackups(ctx context.Context, scope backup.Scope, uuid string) error {
	backups, failures := s.listBackups(ctx, scope, uuid)
	byTarget := map[string][]string{}
	for _, b := range backups {
		switch {
		case scope.IsConfined:
			return errors.New("only a router that holds the CA may remove backups")
		case !b.Use.IsUnused:
			return errors.New("one of them was made after a pod had used the copy")
		}
		byTarget[b.Target] = append(byTarget[b.Target], b.ID)
	}
	for target, ids := range byTarget {
		scope.Target, scope.Names = target, []string{uuid}
		failures = errors.Join(failures, failureOf(s.Backups.Forget(ctx, backup.ForgetRequest{Scope: scope, Apply: true, Confirmed: ids}, ignoreProgress)))
	}
	return failures
}
