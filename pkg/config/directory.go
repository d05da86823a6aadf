package config

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/input"
)

// DefaultDirectoryPort is the port of a directory whose address is given without a port.
const DefaultDirectoryPort = 9806

// Directory configures the directory, the service on a storage host that reports to nodes
// where its pools are. Nodes use it to follow a pool that moves to another host.
type Directory struct {
	// Address is where a storage host accepts other machines. The list of hosts sets its port.
	Address string `yaml:"address"`
	// Servers lists the directories of the hosts that share a pool with this host, as ADDRESS:PORT. It is empty
	// if there is only this host, unless the process has a node service, which always subscribes to them.
	Servers []string `yaml:"-"`
	// Pools lists the directories of each pool's hosts, on a node. The node subscribes to them while it uses the
	// pool. It does so even for a single host, so that no pod restarts when the pool gets a second.
	Pools map[string][]string `yaml:"-"`
	// RedirectPort is the loopback port on which a node redirects iSCSI logins.
	RedirectPort uint16 `yaml:"redirectPort"`
	// NFSNetwork and NFSNetwork6 are the ranges from which a node picks local addresses for its
	// NFS mounts. The node forwards each such address to the host that serves the pool.
	NFSNetwork  string `yaml:"nfsNetwork"`
	NFSNetwork6 string `yaml:"nfsNetwork6"`
	// ISCSIOutage is how long I/O waits for an unreachable iSCSI target, for volumes that follow
	// their pool. If Config.ISCSIOutage is longer, that value applies.
	ISCSIOutage time.Duration `yaml:"iscsiOutage"`
}

// defaultDirectory returns the default settings. Port 860 is assigned to iSCSI. It is below
// 1024, so an unprivileged user cannot take it while Tarn restarts. The networks are reserved
// for benchmarks (RFC 2544, RFC 5180).
func defaultDirectory() Directory {
	return Directory{RedirectPort: 860, NFSNetwork: "198.18.0.0/16", NFSNetwork6: "2001:2::/64", ISCSIOutage: defaultOutage}
}

// NFSNetworks returns NFSNetwork and NFSNetwork6 as prefixes. Call it after Complete.
func (d Directory) NFSNetworks() (v4, v6 netip.Prefix) {
	return netip.MustParsePrefix(d.NFSNetwork), netip.MustParsePrefix(d.NFSNetwork6)
}

// HostsOf returns the directories from which a node follows a pool, or none if it does not follow the pool.
func (d Directory) HostsOf(pool string) []string {
	if len(d.Servers) > 0 {
		return d.Servers
	}
	return d.Pools[pool]
}

// Followed returns the directories to which a node can subscribe.
func (d Directory) Followed() []string {
	servers := slices.Concat(append(slices.Collect(maps.Values(d.Pools)), d.Servers)...)
	slices.Sort(servers)
	return slices.Compact(servers)
}

func (d *Directory) normalize() {
	d.Address = input.Word(d.Address)
	if _, isPort := input.Int(d.Address); isPort {
		d.Address = ":" + d.Address
	}
	if d.Address != "" {
		d.Address = normalizeHostPort(d.Address)
	}
	if port, ok := strings.CutPrefix(d.Address, "localhost:"); ok {
		d.Address = "127.0.0.1:" + port
	}
	d.NFSNetwork, d.NFSNetwork6 = input.Word(d.NFSNetwork), input.Word(d.NFSNetwork6)
}

// normalizeHostPort converts the address of a directory to HOST:PORT. It returns an invalid
// address unchanged, so that the error shows what the user wrote.
func normalizeHostPort(s string) string {
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		host, port = s, strconv.Itoa(DefaultDirectoryPort)
	}
	host = normalizeAddress(input.Word(host))
	if number, ok := input.Int(port); ok && (host == "" || isIP(host)) {
		return net.JoinHostPort(host, strconv.FormatInt(number, 10))
	}
	return s
}

func isIP(host string) bool {
	a, err := netip.ParseAddr(host)
	return err == nil && a.Zone() == ""
}

// hostOf returns the host of HOST:PORT. It returns false unless the port is valid.
func hostOf(address string) (string, bool) {
	host, port, err := net.SplitHostPort(address)
	number, portErr := strconv.ParseUint(port, 10, 16)
	return host, err == nil && portErr == nil && number > 0
}

func (c *Config) checkDirectory() error {
	d := c.Directory
	if host, ok := hostOf(d.Address); d.Address != "" && (!ok || host != "" && !isIP(host)) {
		return invalidSetting("directory.address", d.Address, "an IP address of this host")
	}
	switch {
	case d.RedirectPort == 0:
		return invalidSetting("directory.redirectPort", "0", "a port from 1 to 65535, such as 860")
	case !isLocalNetwork(d.NFSNetwork, 32):
		return invalidSetting("directory.nfsNetwork", d.NFSNetwork, "an unused IPv4 network of at least 256 addresses, such as "+localNetworkLike(d.NFSNetwork, defaultDirectory().NFSNetwork, 32))
	case !isLocalNetwork(d.NFSNetwork6, 128):
		return invalidSetting("directory.nfsNetwork6", d.NFSNetwork6, "an unused IPv6 network of at least 256 addresses, such as "+localNetworkLike(d.NFSNetwork6, defaultDirectory().NFSNetwork6, 128))
	}
	return checkOutage("directory.iscsiOutage", d.ISCSIOutage)
}

// isLocalNetwork reports whether s is valid as NFSNetwork (bits is 32) or NFSNetwork6 (bits is
// 128). It must be a unicast network of at least 256 addresses.
func isLocalNetwork(s string, bits int) bool {
	p, ok := input.Network(s)
	return ok && p.Addr().BitLen() == bits && p.Bits() <= bits-8 && p.Addr().IsGlobalUnicast() && !p.Addr().Is4In6()
}

// localNetworkLike returns the valid network that an invalid one probably means, or else example.
func localNetworkLike(invalid, example string, bits int) string {
	if nearest, ok := input.NearestNetwork(invalid); ok && isLocalNetwork(nearest.String(), bits) {
		return nearest.String()
	}
	return example
}

// checkOutage validates an iSCSI timeout. open-iscsi accepts only whole seconds.
func checkOutage(setting string, d time.Duration) error {
	if d < time.Second || d > 24*time.Hour || d%time.Second != 0 {
		return invalidSetting(setting, d.String(), "whole seconds, from 1s to 24h")
	}
	return nil
}

// Role returns the role in this process's certificate.
func (c Config) Role() string {
	switch c.Mode {
	case Node:
		return certs.Node
	case Router:
		return certs.Router
	}
	return certs.Host
}
