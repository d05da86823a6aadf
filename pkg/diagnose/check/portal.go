package check

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/tarn-csi/tarn/pkg/config"
)

// portalProbes returns the checks for the storage host's addresses. Each address must be
// reachable. When the checks run on the storage host, each address must also be assigned to
// a local interface.
func (c *Checker) portalProbes() []probe {
	var list []probe
	protocols := c.protocols()
	if c.cfg.Mode == config.Node {
		// A node needs no connection for a protocol that it lacks.
		protocols = slices.DeleteFunc(protocols, func(p protocolChecks) bool { return p.nodeLack() != nil })
	}
	seen := map[string]bool{}
	once := func(l probe) {
		if !seen[l.name] {
			list = append(list, l)
		}
		seen[l.name] = true
	}
	for _, p := range append(slices.Clone(c.cfg.Pools), config.Pool{Addresses: c.cfg.PortalHints}) {
		for _, address := range p.Addresses {
			if c.cfg.Mode != config.Node {
				once(c.simpleProbe("address "+address, func() Finding { return c.address(address) }))
			}
			for _, protocol := range protocols {
				once(c.portal(address, protocol.port(p), protocol))
			}
		}
	}
	if len(list) == 0 && len(protocols) > 0 {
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
func (c *Checker) portal(address string, port uint16, protocol protocolChecks) probe {
	to := func(address string) string { return net.JoinHostPort(address, strconv.Itoa(int(port))) }
	what := "portal " + to(address)
	return probe{what, func(ctx context.Context, add func(...Finding)) {
		err := c.connect(ctx, to(address))
		found := portalFinding(what, protocol, err)
		for _, other := range c.substitutes(address) {
			if found.Status == OK {
				break
			}
			switch status := portalFinding(what, protocol, c.connect(ctx, to(other))).Status; {
			case status == OK && errors.Is(err, syscall.ECONNREFUSED):
				found = ok(what, "connection refused, which is normal while %s serves the pools", other)
			case status != Fail:
				found.Status = Warn
			}
		}
		add(found)
	}}
}

// connect retries once after a timeout, with a longer limit. On a starved machine, the first limit can
// pass before either end has run. Both limits together are below hostProbeTimeout.
func (c *Checker) connect(ctx context.Context, to string) error {
	err := c.connectWithin(ctx, to, dialTimeout)
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() && ctx.Err() == nil {
		return c.connectWithin(ctx, to, 3*dialTimeout)
	}
	return err
}

func (c *Checker) connectWithin(ctx context.Context, to string, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn, err := c.dial(ctx, "tcp", to)
	if err != nil {
		return err
	}
	return conn.Close()
}

// substitutes returns the addresses that a node can use in place of one.
func (c *Checker) substitutes(address string) []string {
	if c.cfg.Mode != config.Node {
		return nil
	}
	return c.cfg.Hosts.Substitutes(address)
}

func portalFinding(what string, protocol protocolChecks, err error) Finding {
	switch {
	case err == nil:
		return ok(what, "accepts connections")
	case !errors.Is(err, syscall.ECONNREFUSED):
		return fail(what, "check the firewall and the route to the storage host", "cannot be reached: %v", err)
	}
	return protocol.refused(what)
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
