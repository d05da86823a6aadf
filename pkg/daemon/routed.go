package daemon

import (
	"fmt"
	"net"

	"github.com/tarn-csi/tarn/pkg/csi"
	"github.com/tarn-csi/tarn/pkg/router/link"
)

// listenForRouters serves the controller to routers, if this host accepts them.
func (d *daemon) listenForRouters() error {
	if !d.cfg.AcceptsRouters() {
		return nil
	}
	host, _, _ := net.SplitHostPort(d.cfg.Directory.Address) // the configuration is valid
	listener, err := net.Listen("tcp", net.JoinHostPort(host, fmt.Sprint(d.cfg.Routing.Port)))
	if err != nil {
		return fmt.Errorf("cannot listen on router.port: %w", err)
	}
	server := link.NewServer(d.tlsFiles.RouterServer(), d.log, d.callOptions()...)
	csi.Register(server.Server, d.identity, &csi.Controller{Volumes: d.volumes}, nil)
	d.handleView(server)
	d.log.WithField("address", listener.Addr().String()).Info("listening for routers")
	d.servers = append(d.servers, server.Server)
	d.work.Go(func() error {
		err := server.Serve(listener)
		if err != nil {
			d.log.WithError(err).Error("the listener for routers stopped")
		}
		return err
	})
	return nil
}
