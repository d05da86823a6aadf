package api

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
)

// These are the calls of `tarn rollback`.
const (
	PlanRollback  admin.Method[rollback.Target, admin.None, rollback.Proposal] = "rollback/plan"
	ApplyRollback admin.Method[rollback.Request, admin.None, rollback.Plan]    = "rollback/apply"
)

// HandleRollback registers the calls of `tarn rollback`.
func HandleRollback(commands *admin.Server, volumes *controller.Service) {
	PlanRollback.Handle(commands, func(ctx context.Context, t rollback.Target, _ func(admin.None)) (_ rollback.Proposal, err error) {
		if t.VolumeID, err = volumes.Pools().FindVolume(ctx, t.VolumeID); err != nil {
			return rollback.Proposal{}, err
		}
		return volumes.Reverter().Plan(ctx, t)
	})
	ApplyRollback.Handle(commands, func(ctx context.Context, r rollback.Request, _ func(admin.None)) (rollback.Plan, error) {
		return volumes.Reverter().Apply(ctx, r)
	})
}
