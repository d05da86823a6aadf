package router

import (
	"context"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
)

const accessMethod link.Method[accessRequest, report.NodeAccess] = "NodeAccess"

type accessRequest struct{ VolumeID, Node string }

// HandleNodeAccess lets routers call publish.Publisher.NodeAccess.
func HandleNodeAccess(on *link.Server, read func(ctx context.Context, volumeID, node string) (report.NodeAccess, error)) {
	accessMethod.Handle(on, func(ctx context.Context, r accessRequest) (report.NodeAccess, error) {
		return read(ctx, r.VolumeID, r.Node)
	})
}

// NodeAccess asks the host that serves the volume's pool.
func (s Sources) NodeAccess(ctx context.Context, volumeID, node string) (report.NodeAccess, error) {
	pool, _, _ := strings.Cut(volumeID, "/")
	return accessMethod.Call(ctx, route{s.Hosts, pool}, accessRequest{volumeID, node})
}
