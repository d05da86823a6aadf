package config

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/config/label"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// DefaultRouterPort is the usual value of Routing.Port.
const DefaultRouterPort = 9802

// Routing puts several storage hosts behind one driver.
type Routing struct {
	// Port is where a storage host accepts the calls of routers. Zero disables the listener.
	Port uint16 `yaml:"port"`
	// Pools lists the pools of all hosts, in a router. The first is the default pool.
	Pools []RoutedPool `yaml:"pools"`
}

// RoutedPool describes a pool to a router.
type RoutedPool struct {
	Name string `yaml:"name"`
	// Hosts lists the directories of the hosts that can have the pool, as HOST:PORT.
	Hosts  []string          `yaml:"hosts"`
	Labels map[string]string `yaml:"labels"`
	// Zone limits new volumes to the nodes of one zone. It can be empty.
	Zone string `yaml:"zone"`
	// Cordoned stops new volumes in the pool.
	Cordoned bool `yaml:"cordoned"`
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

// AcceptsRouters reports whether this process is a storage host behind a router.
func (c Config) AcceptsRouters() bool { return c.HasPools() && c.Routing.Port != 0 }

func (r *Routing) normalize() {
	for i := range r.Pools {
		p := &r.Pools[i]
		p.Name, p.Zone, p.Hosts = strings.TrimSpace(p.Name), strings.TrimSpace(p.Zone), normalizeList(p.Hosts, normalizeHostPort)
		for key, value := range p.Labels {
			p.Labels[key] = strings.TrimSpace(value)
		}
	}
}

func (c *Config) checkRouting() error {
	switch {
	case c.AcceptsRouters() && !c.HasMovablePools():
		return fault.New(fault.Invalid, "router.port needs the directory, through which routers find the pools: set directory.address")
	case c.Mode == Router && len(c.Pools) > 0:
		return fault.New(fault.Invalid, "a router has no pools of its own: remove pools, and list the pools of the hosts in router.pools")
	case c.Mode == Router && len(c.Routing.Pools) == 0:
		return fault.New(fault.Invalid, "router.pools is empty: list the name and the hosts of each pool in the configuration file")
	}
	seen := map[string]bool{}
	for _, p := range c.Routing.Pools {
		if err := p.check(); err != nil {
			return err
		}
		if seen[p.Name] {
			return fault.New(fault.Invalid, "router.pools.name %q is given twice: give each pool its own name, also on its host", p.Name)
		}
		if seen[p.Name] = true; slices.Contains(c.RetiredPools, p.Name) {
			return fault.New(fault.Invalid, "pool %q is both configured and retired: remove it from router.pools or from retiredPools", p.Name)
		}
	}
	return nil
}

func (p RoutedPool) check() error {
	switch {
	case !volume.ValidPool(p.Name):
		return invalidSetting("router.pools.name", p.Name, "the name of a pool in the configuration of its host")
	case len(p.Hosts) == 0:
		return fault.New(fault.Invalid, "router.pools.hosts of %q is empty: list the address of each host that can have the pool", p.Name)
	}
	return cmp.Or(p.checkPlacement("router.pools"), checkServers("router.pools.hosts", p.Hosts))
}

// checkPlacement validates the zone and the labels. list is the setting in which the user wrote them.
func (p RoutedPool) checkPlacement(list string) error {
	if p.Zone != "" && !segment.MatchString(p.Zone) {
		return invalidSetting(list+".zone", p.Zone, "a value of the nodes' label "+volume.ZoneKey)
	}
	for key, value := range p.Labels {
		if !label.Valid(key) || !label.Valid(value) {
			return invalidSetting(list+".labels", key+": "+value, "a key and a value of "+label.Form)
		}
	}
	return nil
}
