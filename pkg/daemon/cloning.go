package daemon

import (
	"context"
	"os"
	"slices"
	"sync"

	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/cloning"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// keepCloningOff acts before the first volume is exported, and again after each reload of the ZFS module. Disks are not affected.
func (d *daemon) keepCloningOff(background context.Context) {
	if d.cfg.AllowUnsafeCloning || !d.cfg.Serves(volume.NFS) {
		return
	}
	turnOff := func(context.Context) error {
		hasChanged, err := cloning.TurnOff("/")
		if hasChanged {
			d.log.Info("turned block cloning off, because this version of OpenZFS can return wrong data with it")
		}
		return err
	}
	_ = turnOff(background) // the loop logs a failure
	d.repeat(background, d.cfg.ReconcileInterval, "turn block cloning off", turnOff)
}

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
