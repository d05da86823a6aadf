package daemon

import (
	"context"
	"os"
	"slices"
	"sync"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/cloning"
)

// watchCloning starts processes only on a host with the risk. It reads a pool until that has the feature, which cannot be disabled.
func (d *daemon) watchCloning(background context.Context, client *zfs.Client) {
	root := os.DirFS("/")
	var withFeature sync.Map // the ID of each pool's import
	spared := watchPools(background, d, "read the features", func(ctx context.Context, p *pool.Pool) ([]string, error) {
		if !cloning.Assess(root).Exists() {
			return nil, nil
		}
		if health, err := client.PoolState(ctx, p.Parent); err != nil || health == zfs.Suspended {
			return nil, errPoolUnusable
		}
		importID, err := client.ImportID(p.Parent)
		if known, _ := withFeature.Load(p.Name); err != nil || known == importID {
			return nil, err
		}
		state, err := client.PoolProperty(ctx, p.Parent, cloning.Feature)
		if state == cloning.Disabled {
			return []string{p.Name}, err
		}
		if err == nil {
			withFeature.Store(p.Name, importID)
		}
		return nil, err
	})
	d.mon.sources.Cloning = func() cloning.Risk {
		risk := cloning.Assess(root)
		risk.SparedPools = slices.Concat(spared()...)
		return risk
	}
}
