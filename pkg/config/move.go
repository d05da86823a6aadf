package config

import (
	"cmp"
	"net"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// HasMovablePools reports whether this process serves pools that can move to another host.
// This is true for each host in the list of hosts. Such a host serves a directory, and accepts routers.
func (c Config) HasMovablePools() bool { return c.HasPools() && len(c.Hosts) > 0 }

// OtherHosts returns the directories of the other hosts that could serve this host's pools.
func (c Config) OtherHosts() []string {
	own, _ := c.Hosts.Find(c.HostName)
	return slices.DeleteFunc(slices.Clone(c.Directory.Servers), func(server string) bool { return server == own.Directory() })
}

// A router reads these keys of Identity.
const (
	IdentityDriver    = "driverName"
	IdentityKMS       = "kms"
	IdentityMasterKey = "master key"
)

// Identity returns the settings that must be equal on all hosts of a pool. No value is
// secret.
func (c Config) Identity(p Pool, master chap.Key) map[string]string {
	var kms []string
	for _, k := range c.KMS {
		kms = append(kms, k.Name)
	}
	sorted := func(list []string) string { return strings.Join(slices.Sorted(slices.Values(list)), ",") }
	id := map[string]string{
		IdentityDriver: c.DriverName, "instance": c.Instance, "iqnPrefix": c.IQNPrefix,
		"protocols": sorted(c.Protocols), IdentityKMS: sorted(kms), "parent": p.Parent, "chap": string(p.CHAP),
	}
	if c.Serves(volume.NVMe) {
		id["nvmeAuthentication"] = cmp.Or(c.NVMeAuthentication, nvmeAuthenticationRequired)
	}
	if c.Replicates() {
		delete(id, "parent") // a copy can be in any ZFS pool
	}
	if p.CHAP == volume.CHAPDerived && master != nil {
		id[IdentityMasterKey] = master.Fingerprint()
	}
	return id
}

// DirectoryServers returns the addresses of the directories that commands query. If
// none are configured, a storage host queries only its own directory.
func (c Config) DirectoryServers() []string {
	if c.Mode == Router {
		return c.Routing.Servers()
	}
	host, port, err := net.SplitHostPort(c.Directory.Address)
	if servers := c.Directory.Followed(); len(servers) > 0 || c.Mode == Node || err != nil {
		return servers
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return []string{net.JoinHostPort(host, port)}
}

// keepOwnAddresses removes the addresses of other hosts from each movable pool, because the setting
// pools can name those of all hosts. If none of a pool's addresses belongs to this host, for
// example behind NAT, the pool keeps all of them.
func (c *Config) keepOwnAddresses(interfaces func() ([]net.Addr, error)) error {
	if !c.HasMovablePools() {
		return nil
	}
	own, err := interfaces()
	if err != nil {
		return err
	}
	isForeign := func(address string) bool { return !hasAddress(own, address) }
	for i, p := range c.Pools {
		kept := slices.DeleteFunc(slices.Clone(p.Addresses), isForeign)
		if len(kept) == 0 || c.HasListedPaths(p) {
			continue
		}
		if c.Pools[i].Addresses = kept; p.Multipath && len(kept) == 1 && len(p.Addresses) > 1 {
			c.warn("pool %q has multipath, but this host has only the address %s: restore the other links and restart Tarn, or describe the pool in hosts", p.Name, kept[0])
		}
	}
	return nil
}

// HasListedPaths reports whether a pool has multipath, and the list of hosts gives all its addresses to this host.
// An address that the host lacks then belongs to a link that is down, and nodes must keep trying it.
func (c Config) HasListedPaths(p Pool) bool {
	h, _ := c.Hosts.Find(c.HostName)
	listed, _ := h.pool(p.Name)
	return p.Multipath && !slices.ContainsFunc(p.Addresses, func(a string) bool { return !slices.Contains(listed.Addresses, a) })
}

func hasAddress(interfaces []net.Addr, address string) bool {
	return slices.ContainsFunc(interfaces, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(net.ParseIP(address))
	})
}
