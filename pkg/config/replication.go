package config

import (
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"
)

// DefaultReplicationPort is the port on which a host receives pools.
const DefaultReplicationPort = 9803

// Replication configures the copying of pools between storage hosts. Hosts and Standby derive from the list of hosts.
type Replication struct {
	// Hosts lists the IP addresses of the hosts that may send and receive pools. If it is empty, replication is off.
	Hosts []string `yaml:"-"`
	Port  uint16   `yaml:"port"`
	// BandwidthBytes limits the bytes per second that this host sends. Zero means no limit.
	BandwidthBytes int64   `yaml:"bandwidthBytes"`
	Standby        Standby `yaml:"-"`
}

// Standby describes a standing copy. Host gets a copy of each of Pools that is active on another host.
type Standby struct {
	Host     string
	Pools    []string
	Interval time.Duration
}

// minBandwidthBytes catches a number whose unit was forgotten.
const minBandwidthBytes = 64 << 10

// Replicates reports whether this process sends or receives pools.
func (c Config) Replicates() bool { return c.HasPools() && len(c.Replication.Hosts) > 0 }

func (c *Config) checkReplication() error {
	switch r := c.Replication; {
	case r.Port == 0:
		return invalidSetting("replication.port", "0", "a port from 1 to 65535, such as 9803")
	case r.BandwidthBytes != 0 && r.BandwidthBytes < minBandwidthBytes:
		return invalidSetting("replication.bandwidthBytes", strconv.FormatInt(r.BandwidthBytes, 10), "at least 64Ki per second, such as 50Mi, or 0 for no limit")
	}
	return nil
}

// Split returns the Hosts that are among the given addresses of this host, and the other Hosts with their port.
// Call it after Complete.
func (r Replication) Split(interfaces []net.Addr) (own []netip.Addr, others []netip.AddrPort) {
	for _, host := range r.Hosts {
		if a := netip.MustParseAddr(host); hasAddress(interfaces, host) {
			own = append(own, a)
		} else {
			others = append(others, netip.AddrPortFrom(a, r.Port))
		}
	}
	return own, others
}

// StandbyOf returns the one of the other hosts that has the standing copy of a pool, or the zero value.
func (r Replication) StandbyOf(pool string, others []netip.AddrPort) netip.AddrPort {
	for _, host := range others {
		if r.Standby.isAt(pool, host.Addr()) {
			return host
		}
	}
	return netip.AddrPort{}
}

// IsStandbyHost reports whether the standby of a pool is configured to be at one of this host's addresses.
func (r Replication) IsStandbyHost(pool string, own []netip.Addr) bool {
	return slices.ContainsFunc(own, func(a netip.Addr) bool { return r.Standby.isAt(pool, a) })
}

func (s Standby) isAt(pool string, host netip.Addr) bool {
	return host.String() == s.Host && slices.Contains(s.Pools, pool)
}
