package input

import (
	"net"
	"net/netip"
	"strings"
)

// Network parses a network in CIDR notation. It rejects an address with a prefix length, such as
// 192.0.2.10/24, because that could mean the host or its network.
func Network(s string) (netip.Prefix, bool) {
	p, err := netip.ParsePrefix(strings.TrimSpace(s))
	return p, err == nil && p.Masked() == p
}

// NearestNetwork returns the network that a rejected text probably means, or false if there is
// none. Use the result only as a suggestion in an error message.
func NearestNetwork(s string) (netip.Prefix, bool) {
	s = strings.TrimSpace(s)
	if p, err := netip.ParsePrefix(s); err == nil {
		return p.Masked(), true
	}
	address, netmask, hasMask := strings.Cut(s, "/")
	a, err := netip.ParseAddr(address)
	bits := a.BitLen()
	if hasMask {
		mask, maskErr := netip.ParseAddr(netmask)
		var length int
		if bits, length = net.IPMask(mask.AsSlice()).Size(); maskErr != nil || length != a.BitLen() {
			return netip.Prefix{}, false
		}
	}
	return netip.PrefixFrom(a, bits).Masked(), err == nil
}
