package config

import (
	"net/netip"

	"github.com/tarn-csi/tarn/pkg/base/input"
)

// Isolation keeps the pods of a node from connecting to the storage hosts' servers.
type Isolation struct {
	Enabled bool `yaml:"enabled"`
	// NetworkPolicy is the operator's statement that a policy of the network plugin keeps the pods out as well.
	NetworkPolicy bool `yaml:"networkPolicy"`
	// Allow lists the source addresses and networks that may still connect.
	Allow []string `yaml:"allow"`
}

// Allowed returns Allow as prefixes.
func (i Isolation) Allowed() ([]netip.Prefix, error) {
	var list []netip.Prefix
	for _, s := range i.Allow {
		p, ok := input.Network(s)
		if isIP(s) {
			a := netip.MustParseAddr(s)
			p, ok = netip.PrefixFrom(a, a.BitLen()), true
		}
		if !ok || p.Addr().Is4In6() {
			return nil, invalidSetting("isolation.allow", s, "an address or "+wantNodeNetwork(s))
		}
		list = append(list, p)
	}
	return list, nil
}

func (c *Config) checkIsolation() error {
	if !c.Isolation.Enabled && len(c.Isolation.Allow) > 0 {
		c.warn("isolation.allow has no effect, because isolation.enabled is false: remove one of them")
	}
	_, err := c.Isolation.Allowed()
	return err
}
