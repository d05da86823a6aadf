package daemon

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/diagnose/damage"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/node/inspect"
	"github.com/tarn-csi/tarn/pkg/status"
)

// watchFacts starts the loops that look for harm to the data, which no call and no reconcile would notice.
func (d *daemon) watchFacts(background context.Context) error {
	d.watchLosses(background)
	if err := d.watchNodes(background); err != nil || d.volumes == nil {
		return err
	}
	client, err := zfs.New(d.runner, d.cfg.OperationTimeout)
	if err != nil {
		return err
	}
	client.UseModule()
	d.watchDamage(background, client)
	d.watchCloning(background, client)
	return d.watchRisks(background, client)
}

func (d *daemon) watchDamage(background context.Context, client *zfs.Client) {
	finder := damage.Finder{ZFS: client}
	for _, p := range d.volumes.Pools().All() {
		finder.Pools = append(finder.Pools, p.Layout)
	}
	d.mon.sources.Damage = watchPools(background, d, "read the errors", func(ctx context.Context, p *pool.Pool) (status.Damage, error) {
		found, err := finder.Find(ctx, p.Layout)
		found.IsStandby = p.ImportState().Role.IsStandby
		return found, err
	})
}

func (d *daemon) watchFilesystems(background context.Context, staged inspect.Node) {
	inspector := inspect.New(staged)
	d.mon.sources.Filesystems = inspector.Conditions
	d.repeat(background, d.cfg.ReconcileInterval, "inspect the staged filesystems", inspector.Inspect)
}

// errPoolUnusable makes watchPools keep the last result of a pool.
var errPoolUnusable = fault.New(fault.Unavailable, "the pool cannot be used")

// watchPools calls read for each pool in each reconcileInterval, and returns the source of the results. A pool that cannot
// be read keeps its last result, and delays no other pool.
func watchPools[T any](background context.Context, d *daemon, what string, read func(context.Context, *pool.Pool) (T, error)) func() []T {
	pools := d.volumes.Pools()
	all := pools.All()
	last := make([]atomic.Pointer[T], len(all))
	for i, p := range all {
		d.repeat(background, d.cfg.ReconcileInterval, what+" of pool "+p.Name, func(ctx context.Context) error {
			// A drain must wait for the reading, which keeps the pool busy. An absent pool or a standby refuses all calls, and has no drain.
			group, state := p.Name, p.ImportState()
			if state.Drained {
				return nil
			}
			if state.IsAbsent() {
				group = ""
			}
			runner := pools.Operation(group, op.Spec{What: what, Timeout: pools.ListTimeout(p.Name)})
			result, err := op.Get(ctx, runner, func(ctx context.Context) (T, error) { return read(ctx, p) })
			if err == nil {
				last[i].Store(&result)
			}
			if errors.Is(err, zfs.ErrSuspended) || errors.Is(err, fault.Unavailable) {
				return nil // the reconcile reports the state of the pool
			}
			return err
		})
	}
	return func() (list []T) {
		for i := range last {
			if result := last[i].Load(); result != nil {
				list = append(list, *result)
			}
		}
		return list
	}
}

// repeat runs a step now and in each interval, and logs each new error. what completes the words "cannot ...".
func (d *daemon) repeat(background context.Context, interval time.Duration, what string, step func(context.Context) error) {
	d.work.Go(func() error {
		var once op.LogOnce
		op.Every(background, interval, func() bool {
			if err := step(background); once.IsNewError(what, err) && background.Err() == nil {
				d.log.WithError(err).Warn("cannot " + what)
			}
			return true
		})
		return nil
	})
}
