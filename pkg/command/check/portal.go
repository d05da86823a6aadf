package check

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"syscall"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// portalProbes returns the checks for the storage host's addresses. Each address must be
// reachable. When the checks run on the storage host, each address must also be assigned to
// a local interface.
func (c *Checker) portalProbes() []probe {
	type portal struct {
		address string
		iscsi   uint16
	}
	var portals []portal
	for _, p := range c.cfg.Pools {
		for _, a := range p.Addresses {
			portals = append(portals, portal{a, p.ISCSIPort})
		}
	}
	for _, a := range c.cfg.PortalHints {
		portals = append(portals, portal{a, volume.DefaultISCSIPort})
	}
	var list []probe
	seen := map[string]bool{}
	once := func(l probe) {
		if !seen[l.name] {
			list = append(list, l)
		}
		seen[l.name] = true
	}
	for _, p := range portals {
		if c.cfg.Mode != config.Node {
			once(c.simpleProbe("address "+p.address, func() Finding { return c.address(p.address) }))
		}
		if c.cfg.Serves("nfs") {
			once(c.portal(p.address, volume.DefaultNFSPort, "nfs"))
		}
		if c.cfg.Serves("iscsi") {
			once(c.portal(p.address, p.iscsi, "iscsi"))
		}
	}
	if len(list) == 0 {
		list = append(list, c.simpleProbe("portal", func() Finding {
			return ok("portal", "not tried, since no --address of the storage host is given")
		}))
	}
	return list
}

// address checks that an address is local, because the kernel cannot bind an iSCSI portal
// otherwise.
func (c *Checker) address(address string) Finding {
	what := "address " + address
	have, err := c.addresses()
	if err != nil {
		return fail(what, "see `ip address`", "this host's addresses cannot be read: %v", err)
	}
	want, err := netip.ParseAddr(address)
	if err != nil || !slices.Contains(have, want.WithZone("")) {
		return fail(what, "assign it to an interface, or configure an address of this host", "is not assigned to any interface of this host")
	}
	return ok(what, "is assigned to this host")
}

// portal returns a probe that opens a TCP connection without sending data.
func (c *Checker) portal(address string, port uint16, protocol string) probe {
	to := net.JoinHostPort(address, strconv.Itoa(int(port)))
	what := "portal " + to
	return probe{what, func(ctx context.Context, add func(...Finding)) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		conn, err := c.dial(ctx, "tcp", to)
		if err == nil {
			err = conn.Close()
		}
		add(c.portalFinding(what, protocol, err))
	}}
}

func (c *Checker) portalFinding(what, protocol string, err error) Finding {
	switch {
	case err == nil:
		return ok(what, "accepts connections")
	case !errors.Is(err, syscall.ECONNREFUSED):
		return fail(what, "check the firewall and the route to the storage host", "cannot be reached: %v", err)
	case protocol == "nfs":
		return fail(what, "start nfs-server on the storage host", "connection refused")
	case c.cfg.Mode == config.Node:
		return warn(what, "run tarn check on the storage host, if volumes are published over iSCSI", "connection refused")
	}
	return ok(what, "connection refused, which is normal while no volume is published over iSCSI")
}

// InterfaceAddresses returns the IP addresses of this host.
func InterfaceAddresses() ([]netip.Addr, error) {
	list, err := net.InterfaceAddrs()
	if err != nil {
		return nil, err
	}
	var addresses []netip.Addr
	for _, a := range list {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			addresses = append(addresses, prefix.Addr().Unmap().WithZone(""))
		}
	}
	return addresses, nil
}
