package api

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
)

// These are the calls of `tarn trash`.
const (
	ListTrash      admin.Method[admin.None, admin.None, trash.Contents]        = "trash/list"
	RestoreTrashed admin.Method[report.TrashEntry, admin.None, trash.Restored] = "trash/restore"
	DiscardTrashed admin.Method[report.TrashEntry, admin.None, admin.None]     = "trash/discard"
)

// HandleTrash registers the calls of `tarn trash`.
func HandleTrash(commands *admin.Server, volumes *controller.Service) {
	ListTrash.Handle(commands, func(ctx context.Context, _ admin.None, _ func(admin.None)) (trash.Contents, error) {
		return volumes.Trash().List(ctx), nil
	})
	RestoreTrashed.Handle(commands, func(ctx context.Context, e report.TrashEntry, _ func(admin.None)) (trash.Restored, error) {
		return volumes.Trash().Restore(ctx, e)
	})
	DiscardTrashed.Handle(commands, func(ctx context.Context, e report.TrashEntry, _ func(admin.None)) (admin.None, error) {
		return admin.None{}, volumes.Trash().Discard(ctx, e)
	})
}
