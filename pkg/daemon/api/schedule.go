package api

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/report"
)

// These are the calls of `tarn protect` and `tarn clone`.
const (
	Protect        admin.Method[provision.ProtectRequest, report.Protection, admin.None] = "volumes/protect"
	CloneScheduled admin.Method[provision.CloneRequest, admin.None, provision.Cloned]    = "volumes/clone"
)

// HandleSchedules registers the calls of `tarn protect` and `tarn clone`.
func HandleSchedules(commands *admin.Server, volumes *controller.Service) {
	Protect.Handle(commands, func(ctx context.Context, r provision.ProtectRequest, done func(report.Protection)) (admin.None, error) {
		return admin.None{}, volumes.Provisioner().Protect(ctx, r, done)
	})
	CloneScheduled.Handle(commands, func(ctx context.Context, r provision.CloneRequest, _ func(admin.None)) (provision.Cloned, error) {
		return volumes.Provisioner().CloneScheduled(ctx, r)
	})
}
