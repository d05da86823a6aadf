package daemon

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/diagnose/check"
	"github.com/tarn-csi/tarn/pkg/diagnose/lost"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/fleet/router"
	"github.com/tarn-csi/tarn/pkg/fleet/router/view"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
)

// startView starts the loops behind a router's status page, metrics and events.
func (d *daemon) startView(background context.Context) {
	leader := &kube.Leader{Driver: d.cfg.DriverName, Log: d.log}
	poller := view.NewPoller(view.Config{Hosts: d.hosts, VolumeMetricsLimit: int(d.cfg.VolumeMetricsLimit), Unbound: d.unboundVolumes, IsLeader: leader.IsHere, Log: d.log})
	d.poller = poller
	d.mon.sources.Fleet, d.mon.sources.SearchHost, d.mon.sources.HostMetrics = poller.Fleet, poller.SearchHost, poller.HostMetrics
	d.work.Go(func() error { poller.Run(background); return nil })
	k8s := d.cluster
	if k8s == nil {
		return
	}
	d.work.Go(func() error { return leader.Run(background, k8s.client) })
	d.mon.sources.CSIDriver = k8s.watcher.Fields
	d.work.Go(func() error { k8s.watcher.Run(background); return nil })
	d.work.Go(func() error { poller.TrackClaims(background, k8s.client, d.cfg.DriverName); return nil })
}

func (d *daemon) unboundVolumes() map[string][]string {
	byPool := map[string][]string{}
	if d.janitor != nil {
		for _, u := range d.janitor.Unbound() {
			byPool[u.Pool] = append(byPool[u.Pool], u.Name)
		}
	}
	return byPool
}

// handleView lets routers read the state of this storage host.
func (d *daemon) handleView(on *link.Server) *view.Source {
	state := d.mon.sources
	state.CSIDriver, state.NodeStats, state.Trims, state.Locations, state.DirectoryServer = nil, nil, nil, nil, nil // they do not describe the storage
	source := &view.Source{State: state, Inventory: d.volumes.Observer().PoolInventory, Claims: kube.NewClaimQueue(claimRecords(d.volumes)), Relay: &d.relay}
	source.Handle(on)
	router.HandleNodeAccess(on, d.volumes.Publisher().NodeAccess)
	view.HandleLost(on, lost.Host{Volumes: d.volumes}.Find)
	check.Handle(on, d.cfg, d.backupCheck, d.runner, func(ctx context.Context, target string) ([]string, error) {
		r, err := d.backups.Review(ctx, backup.Scope{Target: target}, nil)
		return r.Warnings, err
	})
	return source
}
