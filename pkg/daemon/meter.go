package daemon

import (
	"context"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/meter"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// daemonMeter returns the meter for HTTP requests. It lists the pools with zfs(8), because a request
// that hangs in the module would delay the daemon's exit. Each listing is an operation of its pool,
// so a drain waits for it.
func daemonMeter(ctx context.Context, c config.Config, pools *pool.Set, runner *run.Runner) (*meter.Meter, error) {
	client, err := zfs.New(runner, c.OperationTimeout)
	if err != nil {
		return nil, err
	}
	return assemble.Meter(c, time.Second, func(l record.Layout) ([]zfs.Dataset, error) {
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
