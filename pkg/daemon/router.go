package daemon

import (
	"context"
	"net"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
	"github.com/tarn-csi/tarn/pkg/fleet/router"
	"github.com/tarn-csi/tarn/pkg/fleet/router/placement"
	"github.com/tarn-csi/tarn/pkg/kube"
)

// startRouter builds the router and starts its loops.
func (d *daemon) startRouter(background context.Context) (err error) {
	if d.hosts, err = assemble.Hosts(d.cfg, d.tlsSource, d.log, d.tracer.Client()); err != nil {
		return err
	}
	d.atExit(d.hosts.Close)
	if err := d.keepRouterKeys(background); err != nil {
		return err
	}
	var placements placement.Store
	var claims router.Claims
	if d.cluster != nil {
		placements = kube.Placements{API: d.cluster.client, Driver: d.cfg.DriverName}
		claims = kube.Cluster{API: d.cluster.client, Driver: d.cfg.DriverName}
	}
	d.router = router.New(d.hosts, placements, claims, d.log)
	if placements != nil {
		d.janitor = &placement.Janitor{Store: placements, IsAbsent: d.router.IsAbsent, Log: d.log}
		d.work.Go(func() error { d.janitor.Run(background); return nil })
	}
	d.identity.Ready, d.identity.Topology = d.router.Ready, d.identity.Topology || d.cfg.Routing.HasZones()
	if holder := d.member.holder; holder != nil {
		d.identity.Ready = chainChecks(holder.CheckNotRemoved, d.router.Ready)
	}
	d.work.Go(func() error { d.router.Run(background); return nil })
	return nil
}

// yieldWhenRemoved disconnects the sidecars of a router once it is removed. They then lose their Leases to
// those of another router, and wait for this one to be ready.
func (d *daemon) yieldWhenRemoved(background context.Context, socket net.Listener) net.Listener {
	holder := d.member.holder
	if d.router == nil || holder == nil {
		return socket
	}
	sidecars := &dismissingListener{Listener: socket}
	d.work.Go(func() error {
		op.Every(background, time.Second, func() bool {
			sidecars.update(holder.CheckNotRemoved() != nil)
			return true
		})
		return nil
	})
	return sidecars
}
