package forward

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"slices"
)

// newLocal returns a free local address with the same IP version as server. The address is
// derived from a hash of the driver and pool names, so drivers on one node need not coordinate.
func (t *Table) newLocal(pool string, server netip.Addr) (netip.Addr, error) {
	network := t.cfg.IPv4.Masked()
	if server.Is6() {
		network = t.cfg.IPv6.Masked()
	}
	raw, sum := network.Addr().AsSlice(), sha256.Sum256([]byte(t.cfg.Driver+"/"+pool))
	copy(raw[(network.Bits()+7)/8:], sum[:])
	a, _ := netip.AddrFromSlice(raw)
	for range len(t.rules) + 1 {
		if !slices.ContainsFunc(t.rules, func(r rule) bool { return r.Local == a }) {
			return a, nil
		}
		if a = a.Next(); !network.Contains(a) {
			a = network.Addr()
		}
	}
	return netip.Addr{}, fmt.Errorf("cannot give pool %s an address: the network %s is full: configure a larger one", pool, network)
}

// chooseServer returns the server address to which a rule should forward, or the zero address
// if no host serves the pool. The server must have the IP version of the rule's local address.
//
// The first choice is the rule's current server. The second is a server that this node reaches
// from one of the addresses in its node ID, because volumes are exported to those addresses.
func (t *Table) chooseServer(r rule) (netip.Addr, error) {
	var servers []netip.Addr
	for _, address := range t.hosts[r.Pool] {
		if a := address.Addr().Unmap(); !r.Local.IsValid() || a.Is6() == r.Local.Is6() {
			servers = append(servers, a)
		}
	}
	switch {
	case len(t.hosts[r.Pool]) == 0:
		return netip.Addr{}, nil
	case len(servers) == 0:
		return netip.Addr{}, fmt.Errorf("cannot forward the NFS mounts of pool %s to %s: a mount cannot change between IPv4 and IPv6: give the pool an address of the other family",
			r.Pool, t.hosts[r.Pool][0].Addr())
	case slices.Contains(servers, r.Server):
		return r.Server, nil
	}
	for _, a := range servers {
		if p, err := pathTo(a); err == nil && slices.Contains(t.cfg.Node.Addresses, p.source) {
			return a, nil
		}
	}
	return servers[0], nil
}
