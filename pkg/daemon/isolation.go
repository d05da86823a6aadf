package daemon

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/node"
	"github.com/tarn-csi/tarn/pkg/node/isolate"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// startIsolation writes the rules that isolate pods before the node answers its first call, or removes them.
// pools may be nil.
func (d *daemon) startIsolation(background context.Context, n *node.Service, pools *following) error {
	c := d.cfg
	if c.LocalOnly {
		if err := isolate.Forget(c.StateDir, c.DriverName); err != nil {
			d.log.WithError(err).Error("cannot remove the stored rules that isolate pods")
		}
		return nil
	}
	id, idErr := volume.ParseNodeID(n.ID())
	allow, allowErr := c.Isolation.Allowed()
	networks, err := c.Networks()
	if err := errors.Join(idErr, allowErr, err); err != nil {
		return err
	}
	servers := configuredServers(c)
	table := isolate.Open(isolate.Config{
		Driver: c.DriverName, Enabled: c.Isolation.Enabled, HasNetworkPolicy: c.Isolation.NetworkPolicy, Allow: allow, AlwaysClosed: servers.AlwaysClosed,
		NodeAddresses: id.Addresses, NodeNetworks: networks, RunDir: c.RunDir, StateDir: c.StateDir, Log: d.log,
	})
	if table == nil {
		return nil
	}
	stages, err := n.Staged().Stages()
	if err != nil {
		d.log.WithError(err).Error("cannot isolate pods from the servers of staged volumes")
	}
	servers = withLocations(servers, pools)
	for _, stage := range stages {
		servers = withTarget(servers, stage.Target)
	}
	_ = table.Protect(background, servers) // staged volumes must keep working, and the table reports the gap
	n.BeforeStage(func(ctx context.Context, t attach.Target) error {
		return table.Protect(ctx, withTarget(isolate.Servers{}, t))
	})
	if c.Serves(volume.NFS) || c.Serves(volume.NVMe) { // iSCSI has its passwords
		d.mon.sources.Isolation = func() status.Isolation { return status.Isolation(table.State()) }
	}
	d.work.Go(func() error {
		table.Run(background, func() isolate.Servers { return withLocations(isolate.Servers{}, pools) })
		return nil
	})
	return nil
}

// configuredServers includes the ports of NFS and iSCSI even if they are disabled, because other nodes can use them.
func configuredServers(c config.Config) isolate.Servers {
	s := isolate.Servers{Hosts: slices.Clone(c.PortalHints)}
	for _, name := range volume.DefaultProtocols() {
		s.Ports = append(s.Ports, volume.ProtocolNamed(name).Port)
	}
	nvmePorts := []uint16{volume.DefaultNVMePort}
	for _, p := range c.Pools {
		s.Hosts, s.Ports = append(s.Hosts, p.Addresses...), append(s.Ports, p.ISCSIPort)
		nvmePorts = append(nvmePorts, cmp.Or(p.NVMePort, volume.DefaultNVMePort))
	}
	for _, h := range c.Hosts {
		s.Hosts = append(s.Hosts, h.Addresses()...)
		for _, p := range h.Pools {
			s.Hosts, s.Ports = append(s.Hosts, p.Addresses...), append(s.Ports, cmp.Or(p.ISCSIPort, volume.DefaultISCSIPort))
			nvmePorts = append(nvmePorts, cmp.Or(p.NVMePort, volume.DefaultNVMePort))
		}
	}
	if c.Serves(volume.NVMe) {
		s.AlwaysClosed = nvmePorts
	}
	if len(c.Directory.Followed()) > 0 {
		s.Hosts = append(s.Hosts, c.Directory.NFSNetwork, c.Directory.NFSNetwork6)
	}
	return s
}

// withLocations adds the current host of each followed pool.
func withLocations(s isolate.Servers, pools *following) isolate.Servers {
	if pools != nil {
		for key, at := range pools.table.Locations() {
			s = withPortals(s, at.Report.Addresses, key.Protocol == volume.NVMe)
		}
	}
	return s
}

func withTarget(s isolate.Servers, t attach.Target) isolate.Servers {
	if host, _, ok := volume.SplitPortal(t.Server); ok {
		s.Hosts = append(s.Hosts, host)
	}
	return withPortals(s, t.Portals, t.NQN != "")
}

func withPortals(s isolate.Servers, portals []string, isNVMe bool) isolate.Servers {
	ports := &s.Ports
	if isNVMe {
		ports = &s.AlwaysClosed
	}
	for _, portal := range portals {
		if host, port, ok := volume.SplitPortal(portal); ok {
			s.Hosts, *ports = append(s.Hosts, host), append(*ports, uint16(port))
		}
	}
	return s
}
