package dispatch

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
)

// AsOneHost returns handlers with which the fleet answers a command's calls as if it were one host.
func (f *Fleet) AsOneHost() *admin.Server {
	on, backups := &admin.Server{}, Backups{f}
	api.PlanRollback.Answer(on, f.planRollback)
	api.ApplyRollback.Answer(on, f.applyRollback)
	api.Clone.Answer(on, f.clone)
	api.Protect.Handle(on, func(ctx context.Context, r provision.ProtectRequest, done func(report.Protection)) (admin.None, error) {
		return admin.None{}, f.protect(ctx, r, done)
	})
	api.ListSnapshots.Answer(on, func(ctx context.Context, pool string) ([]report.SnapshotEntry, error) {
		return listPools(ctx, f, api.ListSnapshots, pool)
	})
	api.ListTrash.Answer(on, func(ctx context.Context, _ admin.None) (trash.Contents, error) { return f.ListTrash(ctx), nil })
	api.RestoreTrashed.Answer(on, func(ctx context.Context, e report.TrashEntry) (trash.Restored, error) {
		return callFor(ctx, f, e.ID, api.RestoreTrashed, e)
	})
	api.DiscardTrashed.Answer(on, func(ctx context.Context, e report.TrashEntry) (admin.None, error) {
		return callFor(ctx, f, e.ID, api.DiscardTrashed, e)
	})
	api.InitBackups.Handle(on, backups.Init)
	api.RunBackups.Handle(on, backups.BackUp)
	api.ListBackups.Handle(on, backups.List)
	api.VerifyBackups.Handle(on, backups.Verify)
	api.ForgetBackups.Handle(on, backups.Forget)
	api.RestoreBackups.Handle(on, backups.Restore)
	api.SalvageBackups.Handle(on, backups.Restore)
	return on
}
