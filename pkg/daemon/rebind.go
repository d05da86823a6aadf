package daemon

import (
	"context"

	"google.golang.org/grpc"

	"github.com/tarn-csi/tarn/pkg/csi"
	v0 "github.com/tarn-csi/tarn/pkg/csi/v0"
	"github.com/tarn-csi/tarn/pkg/fleet/router"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/protect/rebind"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/watch"
	"github.com/tarn-csi/tarn/pkg/protect/replica"
)

// startRebind builds the parts of a rebind that this process has. replicas can be nil.
func (d *daemon) startRebind(background context.Context, replicas *replica.Service) {
	var hosts rebind.Hosts = router.Sources{Hosts: d.hosts}
	if d.volumes != nil {
		d.source = source.New(background, source.Config{Volumes: d.volumes, Backups: d.backups, Replicas: replicas, Patience: source.DefaultPatience})
		d.work.Go(func() error { d.source.Wait(); return nil })
		hosts = d.source
	}
	if d.cluster != nil {
		api := kube.Cluster{API: d.cluster.client, Driver: d.cfg.DriverName}
		claims := watch.New(watch.Config{API: api, Events: d.cfg.Events, Log: d.log})
		d.work.Go(func() error { claims.Run(background); return nil })
		d.binder = rebind.New(rebind.Config{Cluster: api, Claims: claims, Hosts: hosts, Events: d.cfg.Events, Log: d.log})
		d.work.Go(func() error { d.binder.Run(background); return nil })
	}
}

// registerController registers the controller that the sidecars call, if this process has one.
func (d *daemon) registerController(server *grpc.Server) {
	withBinder := func(c v0.Controller) v0.Controller {
		if d.binder == nil {
			return c
		}
		return csi.Rebinding{Controller: c, Binder: d.binder}
	}
	if d.router != nil {
		csi.RegisterController(server, withBinder(d.router), d.router)
	} else if d.volumes != nil {
		csi.RegisterController(server, withBinder(&csi.Controller{Volumes: d.volumes, Source: d.source}), &csi.GroupController{Volumes: d.volumes})
	}
}
