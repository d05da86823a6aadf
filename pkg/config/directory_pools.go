package config

import (
	"maps"
	"net"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// MovablePools returns the entries of Pools that have several hosts, or all with FollowsAll.
func (d Directory) MovablePools() map[string][]string {
	movable := maps.Clone(d.Pools)
	maps.DeleteFunc(movable, func(_ string, hosts []string) bool { return len(hosts) < 2 && !d.FollowsAll })
	return movable
}

// HostsOf returns the directories from which a node follows a pool, or none if it does not follow the pool.
func (d Directory) HostsOf(pool string) []string {
	if len(d.Servers) > 0 {
		return d.Followed()
	}
	return d.MovablePools()[pool]
}

// OtherHosts returns the directories of the other hosts that could serve this host's pools. pair has the addresses of a
// failover pair, if any. Like the hosts of the replication, they count only if no directory is listed.
func (c Config) OtherHosts(interfaces []net.Addr, pair []string) []string {
	_, ownPort, err := net.SplitHostPort(c.Directory.Address)
	if err != nil {
		return nil // without a directory, no node follows a pool
	}
	servers := slices.Clone(c.Directory.Servers)
	for _, p := range c.Pools {
		servers = append(servers, c.Directory.Pools[p.Name]...)
	}
	if len(servers) == 0 {
		for _, host := range slices.Concat(c.Replication.Hosts, pair) {
			servers = append(servers, net.JoinHostPort(host, ownPort))
		}
	}
	slices.Sort(servers)
	return slices.DeleteFunc(slices.Compact(servers), func(server string) bool {
		host, port, _ := net.SplitHostPort(server) // Complete has checked it
		return port == ownPort && hasAddress(interfaces, host)
	})
}

// Followed returns the directories to which a node can subscribe: Servers, and the hosts of MovablePools.
func (d Directory) Followed() []string {
	servers, movable := slices.Clone(d.Servers), d.MovablePools()
	for _, pool := range slices.Sorted(maps.Keys(movable)) {
		for _, host := range movable[pool] {
			if !slices.Contains(servers, host) {
				servers = append(servers, host)
			}
		}
	}
	return servers
}

// normalizePools merges the entries whose names differ only in their spelling.
func (d *Directory) normalizePools() {
	typed := maps.Clone(d.Pools)
	clear(d.Pools)
	for _, key := range slices.Sorted(maps.Keys(typed)) {
		pool := input.Word(key)
		d.Pools[pool] = normalizeList(append(d.Pools[pool], typed[key]...), normalizeHostPort)
	}
}

func (c *Config) checkDirectoryPools() error {
	d := c.Directory
	for _, pool := range slices.Sorted(maps.Keys(d.Pools)) {
		if !volume.ValidPool(pool) {
			return invalidSetting("directory.pools", pool, "the name of a pool with its hosts, such as tank: [192.0.2.10, 192.0.2.11]")
		}
		if err := checkServers("directory.pools."+pool, d.Pools[pool]); err != nil {
			return err
		}
	}
	if c.Mode == Node && len(d.Servers) > 0 && len(d.Pools) > 0 {
		c.warn("directory.servers is set, so the node always subscribes to the hosts in directory.pools too: remove directory.servers")
	}
	return nil
}
