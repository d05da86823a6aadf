package api

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller"
)

// FindVolume returns the ID of a volume, given any of its names.
const FindVolume admin.Method[string, admin.None, string] = "volumes/find"

// HandleFind registers FindVolume.
func HandleFind(commands *admin.Server, volumes *controller.Service) {
	FindVolume.Handle(commands, func(ctx context.Context, name string, _ func(admin.None)) (string, error) {
		return volumes.Pools().FindVolume(ctx, name)
	})
}
