package config

import (
	"net"
	"net/netip"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// DefaultDirectoryPort is the port of a directory whose address is given without a port.
const DefaultDirectoryPort = 9806

// Directory configures the directory, the service on a storage host that reports to nodes
// where its pools are. Nodes use it to follow a pool that moves to another host.
type Directory struct {
	// Address is where a storage host serves its directory. An empty value disables the server.
	Address string `yaml:"address"`
	// Servers lists the directories of all storage hosts, as HOST:PORT. A node always subscribes to them.
	Servers []string `yaml:"servers"`
	// Pools lists the directories of each pool's hosts. A node subscribes to them while it uses the
	// pool. Without Servers, the volumes of all other pools do not follow.
	Pools map[string][]string `yaml:"pools"`
	// CertDir holds the files ca.crt, tls.crt and tls.key.
	CertDir string `yaml:"certDir"`
	// RedirectPort is the loopback port on which a node redirects iSCSI logins.
	RedirectPort uint16 `yaml:"redirectPort"`
	// NFSNetwork and NFSNetwork6 are the ranges from which a node picks local addresses for its
	// NFS mounts. The node forwards each such address to the host that serves the pool.
	NFSNetwork  string `yaml:"nfsNetwork"`
	NFSNetwork6 string `yaml:"nfsNetwork6"`
	// ISCSIOutage is how long I/O waits for an unreachable iSCSI target, for volumes that follow
	// their pool. If Config.ISCSIOutage is longer, that value applies.
	ISCSIOutage time.Duration `yaml:"iscsiOutage"`
	// AllHosts lists the configured addresses of the movable pools, including those of other hosts.
	AllHosts []string `yaml:"-"`
	// FollowsAll makes a node follow even a pool with one host, so that no pod restarts when it gets a second.
	FollowsAll bool `yaml:"-"`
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
	d.Servers = normalizeList(d.Servers, normalizeHostPort)
	d.normalizePools()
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
	if number, ok := input.Int(port); ok && (host == "" || isIP(host) || isHostName(host)) {
		return net.JoinHostPort(host, strconv.FormatInt(number, 10))
	}
	return s
}

func isIP(host string) bool {
	a, err := netip.ParseAddr(host)
	return err == nil && a.Zone() == ""
}

// isHostName reports whether host is a DNS name and not a mistyped address or a port.
func isHostName(host string) bool {
	return volume.ValidHostName(strings.TrimSuffix(host, ".")) && strings.Trim(host, "0123456789.") != ""
}

// hostOf returns the host of HOST:PORT. It returns false unless the port is valid.
func hostOf(address string) (string, bool) {
	host, port, err := net.SplitHostPort(address)
	number, portErr := strconv.ParseUint(port, 10, 16)
	return host, err == nil && portErr == nil && number > 0
}

func (c *Config) completeDirectory() error {
	d := &c.Directory
	if host, ok := hostOf(d.Address); d.Address != "" && (!ok || host != "" && !isIP(host)) {
		return invalidSetting("directory.address", d.Address, "a port such as 9806, an IP address of this host, or ADDRESS:PORT")
	}
	if err := checkServers("directory.servers", d.Servers); err != nil {
		return err
	}
	if err := c.checkDirectoryPools(); err != nil {
		return err
	}
	if d.CertDir == "" {
		d.CertDir = filepath.Join(c.StateDir, "certs", c.Role())
	}
	switch {
	case !filepath.IsAbs(d.CertDir):
		return invalidSetting("directory.certDir", d.CertDir, "an absolute path")
	case d.RedirectPort == 0:
		return invalidSetting("directory.redirectPort", "0", "a port from 1 to 65535, such as 860")
	case !isLocalNetwork(d.NFSNetwork, 32):
		return invalidSetting("directory.nfsNetwork", d.NFSNetwork, "an unused IPv4 network of at least 256 addresses, such as "+localNetworkLike(d.NFSNetwork, defaultDirectory().NFSNetwork, 32))
	case !isLocalNetwork(d.NFSNetwork6, 128):
		return invalidSetting("directory.nfsNetwork6", d.NFSNetwork6, "an unused IPv6 network of at least 256 addresses, such as "+localNetworkLike(d.NFSNetwork6, defaultDirectory().NFSNetwork6, 128))
	}
	return checkOutage("directory.iscsiOutage", d.ISCSIOutage)
}

func checkServers(setting string, servers []string) error {
	for _, server := range servers {
		if host, ok := hostOf(server); !ok || !isIP(host) && !isHostName(host) {
			return invalidSetting(setting, server, "the address or name of a storage host with an optional port, such as 192.0.2.10:9806")
		}
	}
	return nil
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
