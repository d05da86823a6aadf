package config

import (
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// DefaultRouterPort is the usual value of Routing.Port.
const DefaultRouterPort = 9802

// Routing puts several storage hosts behind one driver. It derives from the list of hosts.
type Routing struct {
	// Port is where a storage host accepts the calls of routers.
	Port uint16
	// Pools lists the pools of all hosts, in a router. The first is the default pool.
	Pools []RoutedPool
}

// RoutedPool describes a pool to a router.
type RoutedPool struct {
	Name string
	// Hosts lists the directories of the hosts that can have the pool, as HOST:PORT.
	Hosts  []string
	Labels map[string]string
	// Zone limits new volumes to the nodes of one zone. It can be empty.
	Zone string
	// Cordoned stops new volumes in the pool.
	Cordoned bool
}

// Servers returns the directories of all pools, each once.
func (r Routing) Servers() []string {
	var list []string
	for _, p := range r.Pools {
		list = append(list, p.Hosts...)
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// HasZones reports whether any pool has a zone.
func (r Routing) HasZones() bool {
	return slices.ContainsFunc(r.Pools, func(p RoutedPool) bool { return p.Zone != "" })
}

func (c *Config) checkRouter() error {
	switch {
	case c.Mode == Router && len(c.Pools) > 0:
		return fault.New(fault.Invalid, "a router has no pools of its own: remove pools, and list the pools of each host in hosts")
	case c.Mode == Router && len(c.Hosts) == 0:
		return fault.New(fault.Invalid, "a router needs the list of hosts: set hosts in the configuration file")
	}
	return nil
}
