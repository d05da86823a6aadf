package discard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/reclaim"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
)

// ErrChanged means that nothing was removed, because the copy differs from the confirmed one.
var ErrChanged = fault.New(fault.Aborted, "the copy has changed since you confirmed: repeat the command")

// forgetTimeout limits the work on the copy's backups, which continues if the command ends.
const forgetTimeout = time.Hour

// Result is the answer of Discard.
type Result struct {
	Warnings []string `json:"warnings,omitempty"`
}

// Discard moves a confirmed copy to the trash, or destroys it and then removes its backups. It records the discard beside
// any backups that stay.
func (s Service) Discard(ctx context.Context, req Request) (r Result, _ error) {
	confirmed := req.Copy
	var choice record.Choice
	removal := reclaim.Removal{IsKept: confirmed.IsKept(), Check: func(ctx context.Context, v *record.Volume) error {
		choice = v.DiscardChoice(s.Volumes.Pools().Find(v.ID.Pool).ImportState().Role.Generation, time.Now())
		return s.checkUnchanged(ctx, v, confirmed)
	}}
	if err := s.Volumes.Reclaimer().Remove(ctx, confirmed.Volume, removal); err != nil {
		return r, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), forgetTimeout)
	defer cancel()
	if err := s.endBackups(ctx, req, choice); err != nil {
		r.Warnings = []string{fmt.Sprintf("the copy's own backups may remain, and a new claim of its name may get them, because %v: "+
			"`tarn backup forget %s` destroys them, with any writes to the copy", err, confirmed.UUID)}
	}
	return r, nil
}

// endBackups removes the backups of a destroyed copy that only have its original's data, and lets any others expire.
// After a rollback, a copy without writes can have backups with writes.
func (s Service) endBackups(ctx context.Context, req Request, choice record.Choice) error {
	scope, uuid := req.Scope, req.Copy.UUID
	backups, failures := s.listBackups(ctx, scope, uuid)
	if len(backups) > 0 && scope.IsConfined && !req.Copy.IsKept() {
		return errors.New("only a router that holds the CA may remove backups")
	}
	mayHaveWrites := req.Copy.IsKept() || slices.ContainsFunc(backups, func(b backup.Row) bool { return !b.Use.IsUnused })
	if len(backups) > 0 && mayHaveWrites {
		return cmp.Or(s.Backups.RecordDiscard(ctx, uuid, choice), failures)
	}
	byTarget := map[string][]string{}
	for _, b := range backups {
		byTarget[b.Target] = append(byTarget[b.Target], b.ID)
	}
	for target, ids := range byTarget {
		scope.Target, scope.Names = target, []string{uuid}
		failures = errors.Join(failures, failureOf(s.Backups.Forget(ctx, backup.ForgetRequest{Scope: scope, Apply: true, Confirmed: ids}, ignoreProgress)))
	}
	if failures != nil && len(backups) > 0 { // such as in an append-only target
		return s.Backups.RecordDiscard(ctx, uuid, choice)
	}
	return failures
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
