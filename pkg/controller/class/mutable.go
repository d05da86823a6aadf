package class

import (
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// MutableParameters returns the sorted names of the parameters that can change on a volume of the
// protocol. If the protocol is "", the result covers all protocols.
func MutableParameters(protocol string) []string {
	list := append(slices.Clone(policyParameters), ParamKeepDeleted)
	for name, rule := range zfsProperties {
		if rule.mutable && (protocol == "" || rule.kind == 0 || rule.kind == volume.KindOf(protocol)) {
			list = append(list, "zfs."+name)
		}
	}
	slices.Sort(list)
	return list
}

// ParseMutable validates mutable parameters for the given protocol and converts them to ZFS
// properties. It skips the metadata keys that CSI sidecars add, the parameters of a Policy, and keepDeleted.
func ParseMutable(protocol string, m map[string]string) (map[string]string, error) {
	m, err := Normalize(m, KnownParameters())
	if err != nil {
		return nil, err
	}
	p := Params{Protocol: protocol, ZFS: map[string]string{}}
	can := MutableParameters(protocol)
	for _, key := range slices.Sorted(maps.Keys(m)) {
		// Skip metadata keys, except fstype, which is rejected below. If fstype were skipped, the
		// call would succeed although the filesystem type had not changed.
		if IsIgnoredKey(key) && key != "csi.storage.k8s.io/fstype" || slices.Contains(policyParameters, key) || key == ParamKeepDeleted {
			continue
		}
		if !slices.Contains(can, key) {
			return nil, fault.New(fault.Invalid, "parameter %q cannot be changed on a volume of protocol %s; the mutable parameters are %s",
				volume.Printable(key), protocol, strings.Join(can, ", "))
		}
		if err := p.setZFS(key, m[key]); err != nil {
			return nil, err
		}
	}
	return p.ZFS, p.NormalizeBlocks()
}
