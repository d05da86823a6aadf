package daemon

import (
	"context"
	"fmt"
	"net"

	"github.com/tarn-csi/tarn/pkg/csi"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/fleet/router"
)

// listenForRouters returns nil unless this host accepts routers.
func (d *daemon) listenForRouters() (net.Listener, error) {
	if !d.cfg.HasMovablePools() {
		return nil, nil
	}
	host, _, _ := net.SplitHostPort(d.cfg.Directory.Address) // the configuration is valid
	listener, err := net.Listen("tcp", net.JoinHostPort(host, fmt.Sprint(d.cfg.Routing.Port)))
	if err != nil {
		return nil, fmt.Errorf("cannot listen for routers: %w", err)
	}
	return listener, nil
}

// serveRouters serves the controller on the result of listenForRouters. The calls of commands end with ctx,
// because they can last for hours, and must not delay a shutdown.
func (d *daemon) serveRouters(ctx context.Context, listener net.Listener) {
	if listener == nil {
		return
	}
	server := link.NewServer(d.tlsSource.RouterServer(), d.log, d.callOptions()...)
	csi.Register(server.Server, d.identity, &csi.Controller{Volumes: d.volumes, Source: d.source}, nil)
	host := d.hostAPI
	host.Summarize = d.handleView(server).Summarize
	server.HandleCommands(ctx, host.ForRouters())
	d.memberHost().Handle(server)
	router.HandleSource(server, d.source)
	d.log.WithField("address", listener.Addr().String()).Info("listening for routers")
	d.servers = append(d.servers, server.Server)
	d.work.Go(func() error {
		err := server.Serve(listener)
		if err != nil {
			d.log.WithError(err).Error("the listener for routers stopped")
		}
		return err
	})
}
