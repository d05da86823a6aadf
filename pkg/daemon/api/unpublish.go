package api

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller"
)

// Publication names a node's access to a volume.
type Publication struct {
	VolumeID string `json:"volumeID"`
	NodeID   string `json:"nodeID"`
}

// ForceUnpublish is the call of `tarn unpublish --force`. It kills processes, so neither sidecars nor routers can reach it.
const ForceUnpublish admin.Method[Publication, admin.None, admin.None] = "unpublish/force"

// HandleUnpublish registers ForceUnpublish.
func HandleUnpublish(commands *admin.Server, volumes *controller.Service) {
	ForceUnpublish.Handle(commands, func(ctx context.Context, p Publication, _ func(admin.None)) (admin.None, error) {
		return admin.None{}, volumes.Publisher().ForceUnpublish(ctx, p.VolumeID, p.NodeID)
	})
}
