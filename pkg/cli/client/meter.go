package client

import (
	"context"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/hostroot"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/meter"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// OpenMeter chroots into the host's root directory and returns a meter for a command. The meter
// lists the pools through the ZFS module until ctx ends, so it normally starts no process.
func OpenMeter(ctx context.Context, c config.Config, log logrus.FieldLogger) (*meter.Meter, error) {
	if !c.HasPools() {
		return nil, api.NoPoolsError(c)
	}
	if err := hostroot.Enter(c.HostRoot); err != nil {
		return nil, err
	}
	client, err := zfs.New(run.New(log), c.OperationTimeout)
	if err != nil {
		return nil, err
	}
	client.UseModule()
	return assemble.Meter(c, c.OperationTimeout, func(l record.Layout) ([]zfs.Dataset, error) {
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
