package config

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// With these settings, 0.6.0 connected machines without the list of hosts. A machine that has switched to the
// list keeps such lines in its file, so they are not unknown.
var (
	connectingKeys = []string{"directory.servers", "directory.pools", "replication.hosts", standbyHostKey, "router.port", "router.pools"}
	// companionKeys have values in the samples of 0.6.0, and do nothing by themselves.
	companionKeys = []string{"directory.certDir", "replication.standby.interval", "replication.standby.pools", "sharedCertificates"}
	// replacedSections contain only such settings.
	replacedSections = []string{"replication.standby", "router"}
)

const standbyHostKey = "replication.standby.host"

// skipReplaced reports whether the list of hosts has replaced a setting. It records a connecting setting that has a value.
func (r *reader) skipReplaced(key string, n *yaml.Node) bool {
	if !slices.Contains(connectingKeys, key) {
		return slices.Contains(companionKeys, key)
	}
	var value any
	if n.Decode(&value) != nil || !slices.Contains([]string{"<nil>", "", "0", "[]", "map[]"}, fmt.Sprint(value)) {
		r.replaced = append(r.replaced, key)
	}
	return true
}

// checkReplacedSettings refuses a machine that depends on a replaced setting. Call it after deriveFromHosts.
func (c *Config) checkReplacedSettings() error {
	keys := c.Origin.Replaced
	if len(c.Hosts) == 0 && c.Directory.Address != "" {
		keys = slices.Concat([]string{"directory.address"}, keys)
	}
	switch {
	case len(keys) == 0:
	case len(c.Hosts) == 0:
		return fault.New(fault.Invalid, "machines connect only through the list of hosts, but this machine has %s without it: "+
			"describe the hosts in the setting hosts, or if Tarn 0.6.0 has run with this file, return to it and follow \"Switch to the list of hosts\" in its manual", strings.Join(keys, ", "))
	case slices.Contains(keys, standbyHostKey) && c.HasPools() && c.Replication.Standby.Host == "":
		return fault.New(fault.Invalid, "replication.standby no longer keeps a standby: set standbyEvery in the list of hosts, or remove replication.standby")
	default:
		c.warn("the list of hosts replaces %s: remove that from this machine's file", strings.Join(keys, ", "))
	}
	return nil
}
