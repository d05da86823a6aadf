package api

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/replace"
)

// These are the steps of `tarn backup restore --replace`.
const (
	PlanReplacement     admin.Method[Replacement, admin.Progress, []replace.Item] = "PlanReplacement"
	RestoreReplacement  BackupCall[Replacement]                                   = "RestoreReplacement"
	ExchangeReplacement admin.Method[Replacement, admin.Progress, []replace.Item] = "ExchangeReplacement"
	CancelReplacement   admin.Method[replace.Cancellation, admin.None, Canceled]  = "CancelReplacement"
)

// Replacement has no items in the first step. Key identifies its restore, which continues if the call ends.
type Replacement struct {
	replace.Confirmed
	Key string `json:"key"`
}

// Canceled tells whether a restore was running, and has the IDs of the copies that were waiting.
type Canceled struct {
	WasRunning bool     `json:"wasRunning,omitempty"`
	Removed    []string `json:"removed,omitempty"`
	Warnings   []string `json:"warnings,omitempty"`
}

func (h Host) handleReplacements(on *admin.Server) {
	s, scope := replace.Service{Volumes: h.Volumes, Backups: h.Backups}, func(r *Replacement) *backup.Scope { return &r.Scope }
	if h.Replicas != nil {
		s.HurryStandby = h.Replicas.Hurry
	}
	handleScoped(h, on, PlanReplacement, scope, func(ctx context.Context, r Replacement, progress backup.Progress) ([]replace.Item, error) {
		if err := h.checkNoOtherRuns(r); err != nil {
			return nil, err
		}
		running, _ := h.Restores.Find(r.Key) // a running restore has taken some of the space
		return s.Plan(ctx, r.Request, running == nil, progress)
	})
	handleScoped(h, on, RestoreReplacement, scope, func(ctx context.Context, r Replacement, progress backup.Progress) (backup.Result, error) {
		if len(r.Key) > maxKeyBytes {
			return backup.Result{}, fault.New(fault.Invalid, "the command has more than %d bytes: select fewer claims", maxKeyBytes)
		}
		if err := h.checkNoOtherRuns(r); err != nil {
			return backup.Result{}, err
		}
		for _, earlier := range h.Restores.Replacing(r.Volumes) {
			h.Restores.Release(earlier.Key) // the pool shows what an ended restore has made
		}
		return h.Restores.FollowReplacement(ctx, r.Key, r.Volumes, func(ctx context.Context, _ *backup.Pin, progress backup.Progress) (backup.Result, error) {
			return backup.Result{}, s.Restore(ctx, r.Confirmed, progress)
		}, progress)
	})
	handleScoped(h, on, ExchangeReplacement, scope, func(ctx context.Context, r Replacement, progress backup.Progress) ([]replace.Item, error) {
		return s.Exchange(ctx, r.Confirmed, progress)
	})
	CancelReplacement.Answer(on, func(ctx context.Context, req replace.Cancellation) (c Canceled, err error) {
		for _, r := range h.Restores.Replacing(req.Volumes) {
			wasRunning, err := h.Restores.Cancel(ctx, r.Key)
			if err != nil {
				return c, err
			}
			c.WasRunning = c.WasRunning || wasRunning
		}
		c.Removed, c.Warnings, err = s.Cancel(ctx, req)
		return c, err
	})
}

func (h Host) checkNoOtherRuns(r Replacement) error {
	for _, other := range h.Restores.Replacing(r.Volumes) {
		if other.Key != r.Key && other.Ended.IsZero() {
			return fault.New(fault.Precondition, "`%s` is still restoring: repeat that command, or add --cancel first", other.Key)
		}
	}
	return nil
}
