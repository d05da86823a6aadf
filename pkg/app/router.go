package app

import (
	"context"
	"os"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/router"
	"github.com/tarn-csi/tarn/pkg/router/hosts"
	"github.com/tarn-csi/tarn/pkg/router/placement"
)

// startRouter builds the router and starts its loops.
func (d *daemon) startRouter(background context.Context) (err error) {
	if d.hosts, err = newHosts(d.cfg, d.tlsFiles, d.log, d.tracer.Client()); err != nil {
		return err
	}
	d.atExit(d.hosts.Close)
	if err := d.keepRouterKeys(background); err != nil {
		return err
	}
	var placements placement.Store
	if d.cluster != nil {
		placements = kube.Placements{API: d.cluster.client, Driver: d.cfg.DriverName}
	}
	d.router = router.New(d.hosts, placements)
	if placements != nil {
		d.janitor = &placement.Janitor{Store: placements, IsAbsent: d.router.IsAbsent, Log: d.log}
		d.work.Go(func() error { d.janitor.Run(background); return nil })
	}
	d.identity.Ready, d.identity.Topology = d.router.Ready, d.identity.Topology || d.cfg.Routing.HasZones()
	d.work.Go(func() error { d.router.Run(background); return nil })
	return nil
}

func newHosts(c config.Config, tlsFiles *certs.Source, log logrus.FieldLogger, options ...grpc.DialOption) (*hosts.Set, error) {
	name, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	return hosts.New(hosts.Config{
		Driver: c.DriverName, Routing: c.Routing, RetiredPools: c.RetiredPools, Name: name, TLS: tlsFiles.Client, DialOptions: options, Log: log,
	}), nil
}

// OpenHosts returns the current hosts and pools of a router, for a command. The caller closes the set.
func OpenHosts(ctx context.Context, c config.Config, log logrus.FieldLogger) (*hosts.Set, error) {
	tlsFiles, err := openCerts(c, log) // they stay open until the command exits
	if err != nil {
		return nil, err
	}
	set, err := newHosts(c, tlsFiles, log)
	if err == nil {
		set.Query(ctx)
	}
	return set, err
}
