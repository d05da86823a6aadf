package config

import (
	"fmt"
	"math"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// normalize converts settings to their canonical spelling, for example "NFS" to "nfs". It
// does not validate them. Complete does that later.
func (c *Config) normalize() {
	for _, word := range []*string{&c.Mode, &c.LogLevel, &c.LogFormat, &c.NVMeAuthentication} {
		*word = input.Word(*word)
	}
	for _, name := range []*string{&c.DriverName, &c.NodeName, &c.HostName, &c.IQNPrefix, &c.Instance, &c.Ephemeral.Pool, &c.HTTPAddress, &c.OTLPEndpoint} {
		*name = strings.TrimSpace(*name)
	}
	for _, p := range c.paths() {
		// Trim a path only if it starts with white space, because such a path is never valid. A path
		// that only ends with white space can exist, so warnOfMistakes warns about it instead.
		if trimmed := strings.TrimSpace(*p.value); !strings.HasPrefix(*p.value, trimmed) {
			*p.value = trimmed
		}
	}
	if port, ok := strings.CutPrefix(input.Word(c.HTTPAddress), "localhost:"); ok {
		c.HTTPAddress = "127.0.0.1:" + port
	}
	c.Hosts.normalize()
	c.Directory.normalize()
	c.Protocols = NormalizeProtocols(c.Protocols)
	c.NodeAddresses = normalizeList(c.NodeAddresses, normalizeAddress)
	c.PortalHints = normalizeList(c.PortalHints, normalizeAddress)
	c.KeyService.Addresses = normalizeList(c.KeyService.Addresses, normalizeAddress)
	c.NodeNetworks = normalizeList(c.NodeNetworks, input.Word)
	c.Isolation.Allow = normalizeList(c.Isolation.Allow, normalizeAddress)
	c.ImportFrom = normalizeList(c.ImportFrom, normalizeDataset)
	c.RetiredPools = normalizeList(c.RetiredPools, input.Word)
	for key, value := range c.Topology {
		// Trim the key, unless the trimmed key is already in the map. checkTopology later rejects
		// any key that still contains white space.
		if _, taken := c.Topology[strings.TrimSpace(key)]; !taken {
			delete(c.Topology, key)
			key = strings.TrimSpace(key)
		}
		c.Topology[key] = strings.TrimSpace(value)
	}
	for i := range c.Pools {
		p := &c.Pools[i]
		p.Name = strings.TrimSpace(p.Name)
		if !parentPattern.MatchString(p.Parent) {
			p.Parent = normalizeDataset(p.Parent)
		}
		p.Addresses = normalizeList(p.Addresses, normalizeAddress)
		p.CHAP = volume.CHAPMode(input.Word(string(p.CHAP)))
	}
}

// NormalizeProtocols returns the canonical form of the setting `protocols`, in which "both" stands
// for nfs and iscsi.
func NormalizeProtocols(items []string) []string {
	list := normalizeList(items, input.Word)
	if i := slices.Index(list, "both"); i >= 0 {
		return normalizeList(slices.Replace(list, i, i+1, volume.NFS, volume.ISCSI), input.Word)
	}
	return list
}

// normalizeList splits each item at commas and white space. It converts the values to their
// canonical form and removes duplicates.
func normalizeList(items []string, canonical func(string) string) []string {
	values := input.List(strings.Join(items, ","))
	if len(values) == 0 {
		return items // let validation reject blank items, because an empty list can mean "allow all"
	}
	var list []string
	seen := map[string]bool{}
	for _, value := range values {
		if value = canonical(value); !seen[value] {
			list, seen[value] = append(list, value), true
		}
	}
	return list
}

func normalizeAddress(s string) string {
	bare := s
	if strings.HasPrefix(s, "[") && strings.HasSuffix(s, "]") {
		bare = s[1 : len(s)-1]
	}
	if a, err := netip.ParseAddr(bare); err == nil {
		return a.String()
	}
	return s
}

type pathSetting struct {
	key   string
	value *string
}

// paths returns the settings whose values are file paths or dataset names.
func (c *Config) paths() []pathSetting {
	list := []pathSetting{
		{"endpoint", &c.Endpoint}, {"controllerEndpoint", &c.ControllerEndpoint}, {"stateDir", &c.StateDir}, {"runDir", &c.RunDir},
		{"masterKeyFile", &c.MasterKeyFile}, {"nodeKeyFile", &c.NodeKeyFile}, {"hostRoot", &c.HostRoot},
	}
	for i := range c.Pools {
		list = append(list, pathSetting{"pools.parent", &c.Pools[i].Parent})
	}
	return list
}

// warnOfMistakes adds warnings for values that are probably wrong. Earlier releases accepted
// these values, so rejecting them would break existing configurations.
func (c *Config) warnOfMistakes() {
	for _, p := range c.paths() {
		// Warn about trailing white space, but do not trim it. A path with that exact name can
		// exist, and Tarn would no longer find the volumes or keys stored there.
		if trimmed := strings.TrimSpace(*p.value); trimmed != *p.value {
			c.warn("%s is %q, which ends with white space: write %q unless the white space is intended", p.key, *p.value, trimmed)
		}
	}
	if port, ok := input.Int(c.HTTPAddress); ok && port == 0 {
		c.warn(`HTTP is disabled because httpAddress is %s: write a port such as 9805, or "" to silence this warning`, c.HTTPAddress)
		c.HTTPAddress = ""
	}
	if u, err := url.Parse(c.OTLPEndpoint); err == nil && u.Port() != "" && u.User == nil {
		if port, ok := input.Int(u.Port()); !ok || port < 1 || port > math.MaxUint16 {
			c.warn("otlpEndpoint has the port %s, so tracing is disabled: write a port from 1 to 65535, such as 4317", u.Port())
			c.OTLPEndpoint = ""
		}
	}
}

func (c *Config) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(c.Warnings, text) {
		c.Warnings = append(c.Warnings, text)
	}
}
