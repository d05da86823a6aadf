package api

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/move"
)

// GetService takes the name of a ZFS pool.
const GetService admin.Method[string, admin.None, move.Service] = "pool/service"

// HandleService registers the call with which the resource agent monitors a pool.
func HandleService(commands *admin.Server, volumes *controller.Service) {
	GetService.Handle(commands, func(ctx context.Context, zpool string, _ func(admin.None)) (move.Service, error) {
		return volumes.Mover().Service(ctx, zpool, volumes.Reconciler().Last())
	})
}
