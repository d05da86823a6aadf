package config

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// DefaultReplicationPort is the port on which a host receives pools.
const DefaultReplicationPort = 9803

// Replication configures the copying of pools between storage hosts. All hosts can have the same values.
type Replication struct {
	// Hosts lists the IP addresses of the hosts that may send and receive pools. If it is empty, replication is off.
	Hosts []string `yaml:"hosts"`
	Port  uint16   `yaml:"port"`
	// BandwidthBytes limits the bytes per second that this host sends. Zero means no limit.
	BandwidthBytes int64   `yaml:"bandwidthBytes"`
	Standby        Standby `yaml:"standby"`
}

// Standby configures a standing copy.
type Standby struct {
	// Host gets a copy of each pool that is active on this host. If Pools is set, it gets only those.
	Host     string        `yaml:"host"`
	Pools    []string      `yaml:"pools"`
	Interval time.Duration `yaml:"interval"`
}

// minBandwidthBytes catches a number whose unit was forgotten.
const minBandwidthBytes = 64 << 10

func (r *Replication) normalize() {
	r.Hosts, r.Standby.Pools = normalizeList(r.Hosts, normalizeAddress), normalizeList(r.Standby.Pools, input.Word)
	r.Standby.Host = normalizeAddress(strings.TrimSpace(r.Standby.Host))
}

// Replicates reports whether this process sends or receives pools.
func (c Config) Replicates() bool { return c.HasPools() && len(c.Replication.Hosts) > 0 }

func (c *Config) completeReplication() error {
	r := &c.Replication
	if host := r.Standby.Host; host != "" && !slices.Contains(r.Hosts, host) {
		r.Hosts = append(r.Hosts, host)
	}
	for _, host := range r.Hosts {
		if _, err := volume.ParseAddress(host); err != nil {
			return fmt.Errorf("replication.hosts, replication.standby.host: %w: %s", err, addressAdvice)
		}
	}
	for _, name := range r.Standby.Pools {
		if c.HasPools() && !slices.ContainsFunc(c.Pools, func(p Pool) bool { return p.Name == name }) {
			return invalidSetting("replication.standby.pools", name, "the name of a configured pool")
		}
	}
	switch {
	case r.Port == 0:
		return invalidSetting("replication.port", "0", "a port from 1 to 65535, such as 9803")
	case r.BandwidthBytes != 0 && r.BandwidthBytes < minBandwidthBytes:
		return invalidSetting("replication.bandwidthBytes", strconv.FormatInt(r.BandwidthBytes, 10), "at least 64Ki per second, such as 50Mi, or 0 for no limit")
	case c.Replicates() && !c.HasMovablePools():
		return fault.New(fault.Invalid, "replication needs the directory, through which nodes find the active copy: set directory.address")
	}
	return checkStandbyInterval("replication.standby.interval", r.Standby.Interval)
}

func checkStandbyInterval(setting string, d time.Duration) error {
	if d < 10*time.Second || d > 7*24*time.Hour {
		return invalidSetting(setting, d.String(), "from 10s to 7d")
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
	return host.String() == s.Host && (len(s.Pools) == 0 || slices.Contains(s.Pools, pool))
}
