package daemon

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica"
	"github.com/tarn-csi/tarn/pkg/protect/replica/peer"
	"github.com/tarn-csi/tarn/pkg/protect/replica/served"
)

// startReplication listens for other hosts, and closes mayServe once the roles are known. It returns nil if
// replication is off.
func (d *daemon) startReplication(background context.Context, hosted *hostDirectory) (*replica.Service, error) {
	c, started := d.cfg, func() { close(d.mayServe) }
	if !c.Replicates() {
		started()
		return nil, nil
	}
	client, err := zfs.New(d.runner, c.OperationTimeout)
	if err != nil {
		return nil, err
	}
	interfaces, err := net.InterfaceAddrs()
	if err != nil {
		return nil, err
	}
	own, others := c.Replication.Split(interfaces)
	cfg := replica.Config{
		Driver: c.DriverName, ZFS: client, Keys: d.volumes.Keys(), Hosts: others, BytesPerSecond: c.Replication.BandwidthBytes, Log: d.log,
		Silence: replica.DefaultSilence, Devices: blockdev.NewZvols(d.runner),
		Connect: func(host netip.AddrPort) peer.Client {
			return peer.Client{Address: host.String(), TLS: d.tlsSource.Client(host.String()), Dial: dialerFrom(own, host.Addr()).DialContext}
		},
	}
	for _, settings := range c.Pools {
		p := d.volumes.Pools().Find(settings.Name)
		cfg.Pools = append(cfg.Pools, replica.PoolConfig{
			Layout: p.Layout, Standby: c.Replication.StandbyOf(p.Name, others), Interval: c.Replication.Standby.Interval, IsStandbyHost: c.Replication.IsStandbyHost(p.Name, own),
			Served: served.Pool{
				Pool: p, Controller: d.volumes, Directory: hosted, ZFS: client, FilesystemID: nfsd.FilesystemID,
				Settings: func() map[string]string { return c.Identity(settings, d.volumes.Publisher().MasterKey()) },
			},
		})
	}
	listener, err := net.Listen("tcp", fmt.Sprint(":", c.Replication.Port))
	if err != nil {
		return nil, fmt.Errorf("cannot listen on replication.port: %w", err)
	}
	service, server := replica.New(cfg), &peer.Server{TLS: d.tlsSource.HostServer(), Log: d.log}
	for _, host := range others {
		server.Hosts = append(server.Hosts, host.Addr())
	}
	service.Handle(server)
	d.mon.sources.Replicas = service.Status
	d.mon.sources.Standby.IsHere = slices.ContainsFunc(own, func(a netip.Addr) bool { return a.String() == c.Replication.Standby.Host })
	d.work.Go(func() error { return server.Serve(background, listener) })
	d.work.Go(func() error { service.Run(background, started); return nil })
	return service, nil
}

// dialerFrom returns a dialer that uses a configured address of this host, because the other host accepts no other.
func dialerFrom(own []netip.Addr, to netip.Addr) *net.Dialer {
	for _, a := range own {
		if a.Is4() == to.Is4() {
			return &net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(a, 0))}
		}
	}
	return &net.Dialer{}
}

// compare never fails, because the cluster may itself live on the lost pool.
func (k *cluster) compare(ctx context.Context, driver string, c replica.Contents) api.Standby {
	if k == nil {
		return api.Standby{Contents: c, NotCompared: "this host has no access to a cluster"}
	}
	missing, err := kube.MissingFrom(ctx, k.client, driver, c.Pool, c.Volumes, c.Snapshots)
	s := api.Standby{Contents: c, Missing: missing}
	if err != nil {
		s.NotCompared = err.Error()
	}
	return s
}
