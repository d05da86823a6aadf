package publish

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/export"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// shareFor returns the path that a node must mount for an NFS volume. It fails if a setting of the
// NFS server would make that mount fail.
func shareFor(ctx context.Context, p *pool.Pool, r *record.Volume, e export.Exporter, node volume.NodeID, c volume.Capability) (string, error) {
	dir := p.MountpointOf(r)
	if err := pool.CheckSharePath(dir); err != nil {
		return "", err
	}
	sharer, ok := e.(export.Sharer)
	if !ok || !volume.ValidShare(dir) { // EnsureMounted rejects "none" and "legacy"
		return dir, nil
	}
	options := c.MountFlags
	if len(options) == 0 {
		options = []string{r.Params.MountOptions}
	}
	return sharer.Share(ctx, export.Mount{Source: dir, Server: p.Addresses[0], Addresses: node.Addresses, Options: input.MountOptions(options...)})
}
