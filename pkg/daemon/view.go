package daemon

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/check"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/router/link"
	"github.com/tarn-csi/tarn/pkg/router/view"
)

// startView starts the loops behind a router's status page, metrics and events.
func (d *daemon) startView(background context.Context) {
	leader := &kube.Leader{Driver: d.cfg.DriverName, Log: d.log}
	poller := view.NewPoller(view.Config{Hosts: d.hosts, VolumeMetricsLimit: int(d.cfg.VolumeMetricsLimit), Unbound: d.unboundVolumes, IsLeader: leader.IsHere, Log: d.log})
	d.mon.sources.Fleet, d.mon.sources.SearchHost = poller.Fleet, poller.SearchHost
	d.work.Go(func() error { poller.Run(background); return nil })
	k8s := d.cluster
	if k8s == nil {
		return
	}
	d.work.Go(func() error { return leader.Run(background, k8s.client) })
	d.mon.sources.CSIDriver = k8s.watcher.Fields
	d.work.Go(func() error { k8s.watcher.Run(background); return nil })
	d.work.Go(func() error { poller.TrackClaims(background, k8s.client, d.cfg.DriverName); return nil })
	if d.cfg.Events {
		events := kube.RecorderConfig{Driver: d.cfg.DriverName, Findings: poller.Findings, OnSend: d.mon.metrics.Events()}
		d.work.Go(func() error { k8s.recordEvents(background, events); return nil })
	}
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
func (d *daemon) handleView(on *link.Server) {
	state := d.mon.sources
	state.Ready = readyOrStandby(d.volumes, d.identity.Ready)
	state.CSIDriver, state.NodeStats, state.Trims, state.Locations = nil, nil, nil, nil // they do not describe the storage
	source := &view.Source{State: state, Inventory: d.volumes.Observer().PoolInventory, Claims: kube.NewClaimQueue(claimRecords(d.volumes)), Relay: &d.relay}
	source.Handle(on)
	check.Handle(on, d.cfg, d.runner)
}

// handleRouterState answers api.GetRouterState.
func (d *daemon) handleRouterState(commands *admin.Server) {
	api.GetRouterState.Handle(commands, func(context.Context, admin.None, func(admin.None)) ([]check.Finding, error) {
		var fields []kube.DriverField
		if d.cluster != nil {
			fields = d.cluster.watcher.Fields()
		}
		return check.RouterState(d.mon.sources.Fleet(), fields), nil
	})
}
