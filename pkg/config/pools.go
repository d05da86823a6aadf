package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Pool configures a parent dataset for volumes and how nodes reach it.
type Pool struct {
	// Name is the pool's name in volume IDs and parameters.
	Name string `yaml:"name"`
	// Parent is the dataset under which volumes are created.
	Parent string `yaml:"parent"`
	// Addresses are the IP addresses on which this host serves the pool, in order of preference.
	Addresses []string `yaml:"addresses"`
	// ISCSIPort is the port of the iSCSI portals.
	ISCSIPort uint16 `yaml:"iscsiPort"`
	// CHAP is the source of the passwords of disks: "derived", "secrets" or "none".
	CHAP volume.CHAPMode `yaml:"chap"`
	// NVMePort is the port of the NVMe target, or zero for the default.
	NVMePort uint16 `yaml:"nvmePort"`
	// Multipath makes nodes connect disks to all Addresses at once.
	Multipath bool `yaml:"multipath"`
}

// Ports returns the port of each disk protocol.
func (p Pool) Ports() map[string]uint16 {
	return map[string]uint16{volume.ISCSI: cmp.Or(p.ISCSIPort, volume.DefaultISCSIPort), volume.NVMe: cmp.Or(p.NVMePort, volume.DefaultNVMePort)}
}

func (c *Config) checkRetiredPools() error {
	for _, name := range c.RetiredPools {
		if !volume.ValidPool(name) {
			return invalidSetting("retiredPools", name, "the name of a former pool, which is the start of its volume IDs")
		}
		if slices.ContainsFunc(c.Pools, func(p Pool) bool { return p.Name == name }) {
			return fault.New(fault.Invalid, "pool %q is both configured and retired: remove it from pools or from retiredPools", name)
		}
	}
	return nil
}

func (c *Config) completePools() error {
	if c.HasPools() && len(c.Pools) == 0 {
		return fault.New(fault.Invalid, "no pool is configured: pass --config FILE, or --pool NAME=PARENT and --address")
	}
	for i := range c.Pools {
		p := &c.Pools[i]
		if !volume.ValidPool(p.Name) {
			return invalidSetting("pools.name", p.Name, fmt.Sprintf("at most %d lower-case letters, digits, '-' and '_', with no '-' or '_' at the ends", volume.MaxPoolName))
		}
		if len(p.Parent) > maxParent || !parentPattern.MatchString(p.Parent) || slices.ContainsFunc(strings.Split(p.Parent, "/"), hasInvalidDots) {
			return invalidSetting("pools.parent", p.Parent, fmt.Sprintf("the name of a dataset below a pool as `zfs list` shows it, such as tank/csi, of at most %d bytes", maxParent))
		}
		for _, other := range c.Pools[:i] {
			if other.Name == p.Name {
				return fault.New(fault.Invalid, "pools.name %q is given twice: give each pool its own name", p.Name)
			}
			if isWithin(p.Parent, other.Parent) || isWithin(other.Parent, p.Parent) {
				return fault.New(fault.Invalid, "pools.parent %q and %q overlap: give each pool its own dataset", other.Parent, p.Parent)
			}
		}
		if len(p.Addresses) == 0 {
			return fault.New(fault.Invalid, "pools.addresses of %q is empty: list the IP addresses of the storage host there, or pass --address", p.Name)
		}
		for _, a := range p.Addresses {
			if _, err := volume.ParseAddress(a); err != nil {
				return fmt.Errorf("pools.addresses of %q: %w: %s", p.Name, err, addressAdvice)
			}
		}
		if p.ISCSIPort == 0 {
			p.ISCSIPort = volume.DefaultISCSIPort
		}
		if p.CHAP == "" {
			p.CHAP = volume.CHAPDerived
		}
		if !p.CHAP.Valid() {
			return invalidSetting("pools.chap", string(p.CHAP), "derived, secrets or none")
		}
		if p.Multipath && len(p.Addresses) == 1 {
			c.warn("pool %q has multipath, but only one address: list an address for each link in pools.addresses", p.Name)
		}
	}
	return c.checkNVMe()
}

// hasInvalidDots reports whether a name component is only dots or contains "..".
func hasInvalidDots(component string) bool {
	return strings.Trim(component, ".") == "" || strings.Contains(component, "..")
}

// isWithin reports whether the first dataset equals the second or is nested under it.
func isWithin(dataset, parent string) bool { return strings.HasPrefix(dataset+"/", parent+"/") }
