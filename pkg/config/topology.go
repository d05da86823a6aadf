package config

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// segment matches a topology value, or a topology key without its prefix. The CSI
// specification limits each to 63 characters (message Topology).
var segment = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?$`)

const maxTopologyPrefix = 63

// checkTopology validates a node's topology against the CSI specification.
func checkTopology(topology map[string]string) error {
	prefixes, seen := map[string]bool{}, map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(topology)) {
		prefix, name, ok := strings.Cut(key, "/")
		if !ok {
			prefix, name = "", key
		}
		if !segment.MatchString(name) || ok && (len(prefix) > maxTopologyPrefix || !volume.ValidSubdomain(prefix)) {
			return invalidSetting("topology", key, fmt.Sprintf("keys such as zone or example.com/zone, each part of at most %d characters", maxTopologyPrefix))
		}
		if v := topology[key]; !segment.MatchString(v) {
			return invalidSetting("topology."+key, v, "1 to 63 letters, digits, '-', '_' and '.', with a letter or digit at both ends")
		}
		if other, twice := seen[strings.ToLower(key)]; twice {
			return fault.New(fault.Invalid, "topology keys %q and %q differ only in case: remove one of them", other, key)
		}
		seen[strings.ToLower(key)] = key
		if ok {
			prefixes[prefix] = true
		}
	}
	if len(prefixes) > 1 {
		return fault.New(fault.Invalid, "topology has the key prefixes %q; all keys must have the same prefix", slices.Sorted(maps.Keys(prefixes)))
	}
	return nil
}

// checkZoneFromLabel refuses a topology that would be invalid together with the zone.
func (c *Config) checkZoneFromLabel() error {
	all := map[string]string{volume.ZoneKey: "a"}
	maps.Copy(all, c.Topology)
	if err := checkTopology(all); c.ZoneFromLabel && err != nil {
		return fmt.Errorf("zoneFromLabel adds the key %s: %w", volume.ZoneKey, err)
	}
	return nil
}
