package app

import (
	"context"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/meter"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/kstat"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// OpenMeter chroots into the host's root directory and returns a meter for a command. The meter
// lists the pools through the ZFS module until ctx ends, so it normally starts no process.
func OpenMeter(ctx context.Context, c config.Config, log logrus.FieldLogger) (*meter.Meter, error) {
	if !c.HasPools() {
		return nil, noPoolsError(c)
	}
	if err := EnterHostRoot(c.HostRoot); err != nil {
		return nil, err
	}
	client, err := zfs.New(run.New(log), c.OperationTimeout)
	if err != nil {
		return nil, err
	}
	client.UseModule()
	return newMeter(c, c.OperationTimeout, func(l record.Layout) ([]zfs.Dataset, error) {
		ctx, cancel := context.WithTimeout(ctx, pool.MaxListFactor*c.OperationTimeout)
		defer cancel()
		// A request to a suspended pool can hang in the kernel, and the command could not exit.
		state, err := client.PoolState(ctx, l.Parent)
		if state == zfs.Suspended {
			err = fault.New(fault.Unavailable, "the pool is suspended: check `zpool status`")
		}
		if err != nil {
			return nil, err
		}
		return client.ChildrenUsage(ctx, l.Parent)
	}), nil
}

// daemonMeter returns the meter for HTTP requests. It lists the pools with zfs(8), because a request
// that hangs in the module would delay the daemon's exit. Each listing is an operation of its pool,
// so a drain waits for it.
func daemonMeter(ctx context.Context, c config.Config, pools *pool.Set, runner *run.Runner) (*meter.Meter, error) {
	client, err := zfs.New(runner, c.OperationTimeout)
	if err != nil {
		return nil, err
	}
	return newMeter(c, time.Second, func(l record.Layout) ([]zfs.Dataset, error) {
		if pools.Find(l.Name).ImportState().IsAbsent() {
			return nil, nil // a standby has no volumes of its own
		}
		if _, err := pools.Usable(l.Name); err != nil {
			return nil, err
		}
		return op.Get(ctx, pools.Read("read usage", l.Name), func(ctx context.Context) ([]zfs.Dataset, error) {
			return client.ChildrenUsage(ctx, l.Parent)
		})
	}), nil
}

func newMeter(c config.Config, firstWait time.Duration, list func(record.Layout) ([]zfs.Dataset, error)) *meter.Meter {
	cfg := meter.Config{
		Movable: c.HasMovablePools(), List: list, FirstWait: firstWait,
		Counters: func(zpool string) (kstat.Pool, error) { return kstat.ReadPool(kstat.Root, zpool) },
	}
	for _, p := range c.Pools {
		cfg.Pools = append(cfg.Pools, record.Layout{Name: p.Name, Parent: p.Parent})
	}
	return meter.New(cfg)
}
