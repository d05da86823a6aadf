package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
)

// SharedText returns the settings that must match on all machines, as a configuration file.
func (c Config) SharedText() (string, error) { return c.sharedText(c.Hosts, "", "") }

// SharedTextFor returns the content of a joined machine's SharedSettings. A host gets only its part of the
// list, because each change restarts its daemon.
func (c Config) SharedTextFor(mode, name string) (string, error) {
	switch mode {
	case Node:
		return c.sharedText(c.Hosts, "", name)
	case Router:
		return c.sharedText(c.Hosts, name, "")
	}
	own, isListed := c.Hosts.Find(name)
	if !isListed {
		return "", fmt.Errorf("hosts has no entry for %s: add one", name)
	}
	around := c.Hosts.Around(own)
	for i, h := range around {
		around[i].Pools = nil
		for _, p := range h.Pools {
			if _, isShared := own.pool(p.Name); isShared {
				p.Labels, p.Zone, p.Cordoned = nil, "", false
				around[i].Pools = append(around[i].Pools, p)
			}
		}
	}
	return c.sharedText(around, name, "")
}

func (c Config) sharedText(hosts Hosts, hostName, nodeName string) (string, error) {
	return Encode(map[string]any{
		"driverName": c.DriverName, "instance": c.Instance, "iqnPrefix": c.IQNPrefix, "protocols": c.Protocols,
		"nodeNetworks": c.NodeNetworks, "retiredPools": c.RetiredPools, "replication": map[string]any{"port": c.Replication.Port},
		"hosts": hosts, "hostName": hostName, "nodeName": nodeName, "nvmeAuthentication": c.NVMeAuthentication,
		"sharedCertificates": "false", // without this line, a machine of 0.6.0 would accept its old certificates again
	})
}

// Encode is the reverse of Decode. It omits zero values, so that a setting that is not used cannot stop an older version.
func Encode(settings any) (string, error) {
	var root yaml.Node
	if err := root.Encode(settings); err != nil {
		return "", err
	}
	prune(&root)
	text, err := yaml.Marshal(&root)
	return string(text), err
}

// prune removes the keys with zero values from a tree, and reports whether nothing is left.
func prune(n *yaml.Node) bool {
	switch n.Kind {
	case yaml.ScalarNode:
		return n.Value == "" || n.ShortTag() != "!!str" && (n.Value == "0" || n.Value == "false")
	case yaml.MappingNode:
		pairs := slices.Collect(slices.Chunk(n.Content, 2))
		n.Content = slices.Concat(slices.DeleteFunc(pairs, func(pair []*yaml.Node) bool {
			return prune(pair[1]) || pair[0].Value == "standbyEvery" && pair[1].Value == "0s"
		})...)
	default:
		n.Content = slices.DeleteFunc(n.Content, prune)
	}
	return len(n.Content) == 0
}

// ParseShared is the reverse of SharedText. The result lacks the settings that are derived from others, and is not validated.
func ParseShared(text string) (Config, error) {
	c := Default()
	err := c.parse("the shared settings", text)
	return c, err
}

// TryShared returns the configuration that the file at path, with the content text, would give on top of new shared
// settings. It writes nothing. It fails if the file sets another driverName, instance or iqnPrefix than the shared
// settings, because these must be equal on all machines.
func TryShared(path, text, shared string) (Config, error) {
	c, err := ParseShared(shared)
	if err != nil {
		return c, err
	}
	wanted := c
	if err := c.parse(path, text); err != nil {
		return c, err
	}
	err = cmp.Or(c.Complete(), c.CheckNames(wanted))
	return c, err
}

// CheckNames returns an error if the other machines use other names, which are part of each volume.
func (c *Config) CheckNames(others Config) error {
	for _, n := range [][3]string{{"driverName", c.DriverName, others.DriverName}, {"instance", c.Instance, others.Instance}, {"iqnPrefix", c.IQNPrefix, others.IQNPrefix}} {
		if n[1] != n[2] {
			return fault.New(fault.Invalid, "%s is %q on this machine, but %q on the others: correct it on the side that has no volumes", n[0], n[1], n[2])
		}
	}
	return nil
}

// includeShared reads the file that a configuration names in SharedSettings, if any.
func (c *Config) includeShared(text string) error {
	var own Config
	if Decode(text, &own) != nil || own.SharedSettings == "" {
		return nil //nolint:nilerr // the caller parses the same text next
	}
	shared, err := input.ReadText(own.SharedSettings, MaxFileBytes)
	if err != nil {
		return fault.New(fault.Invalid, "cannot read sharedSettings: %v: run this command as root, or remove that setting and repeat `tarn join`", err)
	}
	err = c.parse(own.SharedSettings, shared)
	own.normalize()
	warnOfOverride := func(key string, ours, theirs []string) {
		if len(ours) > 0 && len(theirs) > 0 && !slices.Equal(ours, theirs) {
			c.warn("%s overrides the shared value %s: remove it from this machine's file", key, strings.Join(theirs, ", "))
		}
	}
	warnOfOverride("nodeNetworks", own.NodeNetworks, c.NodeNetworks)
	warnOfOverride("protocols", own.Protocols, c.Protocols)
	return err
}
