package provision

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
)

// admit refuses a new volume whose reservation would evict a volume with rebind. A retry for an existing volume passes.
func (c creation) admit(ctx context.Context, p *pool.Pool) (release func(), err error) {
	release, err = c.provisioner.guard.Admit(ctx, p, c.needs)
	if err != nil && c.pools.DatasetExists(ctx, p.Dataset(c.id.Component)) {
		return func() {}, nil
	}
	return release, err
}
