package config

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// deriveFromHosts sets the pools and the peers of this machine from Hosts. It is idempotent.
func (c *Config) deriveFromHosts() (err error) {
	if len(c.Hosts) == 0 {
		return nil
	}
	if err := c.checkHosts(); err != nil {
		return err
	}
	if c.Mode == Node {
		return c.deriveNode()
	}
	if c.HostName == "" {
		if c.HostName, err = os.Hostname(); err != nil {
			return fmt.Errorf("cannot read the host name: %w: set hostName", err)
		}
	}
	if c.Mode == Router {
		c.Routing.Pools = c.Hosts.routing().Pools
		return nil
	}
	h, isListed := c.Hosts.Find(c.HostName)
	if !isListed {
		return fault.New(fault.Invalid, "hosts has no entry for this host, %s: add one, or set hostName", volume.Printable(c.HostName))
	}
	c.deriveListeners(h)
	return cmp.Or(c.derivePools(h), c.deriveReplication(h))
}

func (l Hosts) routing() (r Routing) {
	for _, h := range l {
		for _, p := range h.Pools {
			i := slices.IndexFunc(r.Pools, func(known RoutedPool) bool { return known.Name == p.Name })
			if i < 0 {
				i, r.Pools = len(r.Pools), append(r.Pools, RoutedPool{Name: p.Name, Labels: map[string]string{}})
			}
			routed := &r.Pools[i]
			routed.Hosts, routed.Zone, routed.Cordoned = append(routed.Hosts, h.Directory()), cmp.Or(routed.Zone, p.Zone), routed.Cordoned || p.Cordoned
			maps.Copy(routed.Labels, p.Labels)
		}
	}
	return r
}

func (c *Config) deriveNode() error {
	d := &c.Directory
	d.Pools = map[string][]string{}
	for _, p := range c.Hosts.routing().Pools {
		d.Pools[p.Name] = p.Hosts
	}
	networks, err := c.Networks()
	if err != nil || len(c.PortalHints) > 0 {
		return err
	}
	for i, h := range c.Hosts {
		for _, p := range h.Pools {
			for _, a := range h.portals(p) {
				// The route to a host outside nodeNetworks could give the node an address that all hosts refuse.
				isNear := len(networks) == 0 || slices.ContainsFunc(networks, func(n netip.Prefix) bool { return n.Contains(netip.MustParseAddr(a)) })
				if (i == 0 || isNear) && !slices.Contains(c.PortalHints, a) {
					c.PortalHints = append(c.PortalHints, a)
				}
			}
		}
	}
	return nil
}

func (c *Config) deriveListeners(h Host) {
	d := &c.Directory
	listenAt, _ := hostOf(d.Address)
	d.Address = net.JoinHostPort(listenAt, fmt.Sprint(cmp.Or(h.DirectoryPort, DefaultDirectoryPort)))
	c.Routing.Port, d.Servers = cmp.Or(h.RouterPort, DefaultRouterPort), nil
	if around := c.Hosts.Around(h); len(around) > 1 || c.HasNode() {
		d.Servers = around.routing().Servers()
	}
}

// derivePools adds the listed pools. A pool that the host's own file has keeps its settings.
func (c *Config) derivePools(h Host) error {
	own := c.Pools
	for _, p := range h.Pools {
		chap := c.Hosts.chapOf(p.Name)
		switch old, has := first(own, func(o Pool) bool { return o.Name == p.Name }); {
		case !has:
			c.Pools = append(c.Pools, Pool{p.Name, p.parent(), slices.Clone(h.portals(p)), p.ISCSIPort, chap, p.NVMePort, p.Multipath})
		case contradict(old.Parent, p.Parent) || contradict(cmp.Or(old.CHAP, volume.CHAPDerived), chap):
			return fault.New(fault.Invalid, "pool %q has another parent or chap in hosts than in this host's pools: correct one of them", p.Name)
		case p.Multipath && !old.Multipath:
			c.warn("pool %q has multipath in hosts, but its entry in the setting pools takes precedence: set multipath and the addresses there too", p.Name)
		}
	}
	return nil
}

func (c *Config) deriveReplication(h Host) error {
	r, around := &c.Replication, c.Hosts.Around(h)
	if r.Hosts = nil; !c.Hosts.replicates(h) {
		return nil
	}
	var standby Standby
	var standbyName string
	for _, other := range around {
		address := other.replicationAddress()
		if slices.ContainsFunc(around, func(a Host) bool { return a.Failover.IsSet() }) {
			address = other.Address // DRBD's link is often a direct cable
		}
		r.Hosts = append(r.Hosts, address)
		for _, p := range other.Pools {
			if _, isShared := h.pool(p.Name); p.StandbyEvery == 0 || !isShared {
				continue
			}
			if contradict(standby.Host, address) || contradict(standby.Interval, p.StandbyEvery) {
				return fmt.Errorf("its pools need one standby host and one interval, but pools.standbyEvery is %s on %s and %s on %s: set the same value, on only one host",
					standby.Interval, standbyName, p.StandbyEvery, other.Name)
			}
			standby, standbyName = Standby{address, append(standby.Pools, p.Name), p.StandbyEvery}, other.Name
		}
	}
	r.Standby = standby
	return nil
}
