package daemon

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/diagnose/risk"
	"github.com/tarn-csi/tarn/pkg/directory/subscriber"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/ha/lastgood"
	"github.com/tarn-csi/tarn/pkg/status"
)

// resolveInterval is long, so that an automount of a repository can expire.
const resolveInterval = time.Hour

// watchRisks reports the settings that endanger the volumes of the last reconcile.
func (d *daemon) watchRisks(background context.Context, client risk.ZFS) error {
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	sharing := &risk.Sharing{Host: host, Cluster: lastgood.Files{}.Cluster, GUID: func(pool string) string { return d.volumes.Pools().Find(pool).ImportState().GUID }}
	if servers := d.cfg.Directory.Servers; d.cfg.HasMovablePools() && len(servers) > 1 {
		d.repeat(background, d.cfg.ReconcileInterval, "query the other hosts", func(ctx context.Context) error {
			sharing.Update(subscriber.Query(ctx, subscriber.Options{Servers: servers, TLS: d.tlsSource.Client})) // other problems report a silent host
			return nil
		})
	}
	finder := risk.Finder{ZFS: client, Mounts: mount.Table, Repositories: risk.NewRepositories(d.cfg.Backup.Targets), IsShared: sharing.IsShared}
	d.risks = finder
	abandonable := op.NewTable().Runner(op.Spec{What: "resolve"}) // a repository that hangs must not delay the exit
	d.repeat(background, resolveInterval, "find the directories of the repositories", func(ctx context.Context) error {
		return abandonable.Do(ctx, func(context.Context) error { return finder.Repositories.Resolve() })
	})
	byPool := watchPools(background, d, "examine the settings", func(ctx context.Context, p *pool.Pool) ([]status.Risk, error) {
		pools := d.volumes.Reconciler().Last().Pools
		i := slices.IndexFunc(pools, func(listed report.Pool) bool { return listed.Name == p.Name })
		if i < 0 || p.ImportState().IsAbsent() {
			return nil, nil
		}
		if pools[i].Err != nil || p.Err() != nil {
			return nil, errPoolUnusable
		}
		return finder.Find(ctx, pools[i])
	})
	d.mon.sources.Risks = func() []status.Risk {
		risks := slices.Concat(byPool()...)
		if d.pendingHosts != nil {
			risks = append(risks, risk.OfOlderHosts(d.pendingHosts(), d.volumes.Reconciler().Last().Pools)...)
		}
		return risks
	}
	return nil
}

// checkHandOver refuses to drain a pool that another host could then import while this one still has it. name is that of
// a pool or of its ZFS pool. Pacemaker fences a host whose drain fails, and never lets both import the pool.
func (d *daemon) checkHandOver(ctx context.Context, name string) error {
	for _, p := range d.volumes.Pools().All() {
		isNamed, state := p.Name == name || zfs.PoolOf(p.Parent) == name, p.ImportState()
		if !isNamed || p.Failover != nil || state.IsAbsent() || state.Drained {
			continue
		}
		r, exists, err := d.risks.DoubleImport(ctx, p.Layout)
		if err != nil {
			return fmt.Errorf("cannot read multihost of pool %q: %w; the pool was not drained", p.Name, err)
		}
		if exists {
			return fault.New(fault.Precondition, "%s: %s, or accept that with --force; the pool was not drained", r.Cause, r.Advice)
		}
	}
	return nil
}
