package daemon

import (
	"context"
	"time"

	"github.com/tarn-csi/tarn/pkg/diagnose/lost"
	"github.com/tarn-csi/tarn/pkg/fleet/router/view"
	"github.com/tarn-csi/tarn/pkg/kube"
)

// watchLosses compares the cluster with the pools. The routers do that for their hosts.
func (d *daemon) watchLosses(background context.Context) {
	if d.cluster == nil || d.cfg.HasMovablePools() {
		return
	}
	watcher := &lost.Watcher{Find: lost.Host{Volumes: d.volumes}.Find, Expected: func(ctx context.Context) (map[string]string, error) {
		ctx, cancel := context.WithTimeout(ctx, lost.Interval)
		defer cancel()
		return kube.ExpectedData(ctx, d.cluster.client, d.cfg.DriverName)
	}}
	if d.router != nil {
		watcher.Find = view.NewReader(d.hosts).FindLost
	}
	d.mon.sources.Lost = watcher.Lost
	interval := min(lost.Interval, 5*d.cfg.ReconcileInterval) // a volume counts as present while the last reconcile has listed it
	d.repeat(background, interval, "compare the cluster with the pools", func(ctx context.Context) error { return watcher.Check(ctx, time.Now()) })
}
