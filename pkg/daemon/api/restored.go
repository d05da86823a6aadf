package api

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/discard"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restore"
)

// These calls change a volume that a restore has made.
const (
	GrowRestored admin.Method[restore.GrowRequest, admin.None, restore.Grown] = "GrowRestored"
	PlanDiscard  admin.Method[discard.Request, admin.None, discard.Copy]      = "PlanDiscard"
	DiscardCopy  admin.Method[discard.Request, admin.None, discard.Result]    = "DiscardCopy"
)

func (h Host) handleRestored(on *admin.Server) {
	s, scope := discard.Service{Volumes: h.Volumes, Backups: h.Backups}, func(r *discard.Request) *backup.Scope { return &r.Scope }
	GrowRestored.Answer(on, h.Backups.Grow)
	handleScoped(h, on, PlanDiscard, scope, func(ctx context.Context, r discard.Request, _ func(admin.None)) (discard.Copy, error) {
		return s.Plan(ctx, r)
	})
	handleScoped(h, on, DiscardCopy, scope, func(ctx context.Context, r discard.Request, _ func(admin.None)) (discard.Result, error) {
		return s.Discard(ctx, r)
	})
}
