package controller

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// rules holds the settings of a controller that decide which parameters are valid.
type rules struct {
	// pools and protocols list the configured names. The first name of each list is its default.
	pools, protocols []string
}

// newRules returns the rules for the given names. The default protocol is used if a request does
// not determine the protocol, and can be empty.
func newRules(pools, protocols []string, defaultProtocol string) rules {
	protocols = slices.Clone(protocols)
	if i := slices.Index(protocols, cmp.Or(defaultProtocol, volume.Protocols()[0])); i > 0 {
		protocols[0], protocols[i] = protocols[i], protocols[0]
	}
	return rules{pools, protocols}
}

// variant holds the parameters of a request, resolved for one protocol.
type variant struct {
	params params
	// zfs contains the native ZFS properties of the new volume, including the properties from
	// mutable parameters.
	zfs map[string]string
}

// variants parses a request once for each enabled protocol, and returns the valid results in
// order of preference. If the request specifies a protocol, there is only one result.
func (r rules) variants(parameters, mutable map[string]string, caps []volume.Capability) ([]variant, error) {
	var list []variant
	var refusal error
	var reasons []string
	sameReason := true
	for _, protocol := range r.protocols {
		v, err := r.parseVariant(protocol, parameters, mutable, caps)
		switch {
		case err != nil:
			sameReason = sameReason && (refusal == nil || refusal.Error() == err.Error())
			refusal = err
			reasons = append(reasons, fmt.Sprintf("with %s, %v", protocol, err))
		case v.params.Protocol != protocol:
			return []variant{v}, nil // the request specifies a protocol explicitly
		case v.params.asksForDisk(parameters, caps), v.params.asksForNFS(parameters):
			list = slices.Insert(list, 0, v)
		default:
			list = append(list, v)
		}
	}
	switch {
	case len(list) > 0:
		return list, nil
	case refusal != nil && sameReason:
		return nil, refusal
	}
	return nil, fault.New(fault.Invalid, "parameter protocol is not set, and no protocol can serve the request: %s", strings.Join(reasons, "; "))
}

// parseVariant parses and validates a request. The protocol argument is used only if the
// parameters do not specify a protocol.
func (r rules) parseVariant(protocol string, parameters, mutable map[string]string, caps []volume.Capability) (variant, error) {
	p, err := r.parseParams(protocol, parameters)
	if err != nil {
		return variant{}, err
	}
	for _, c := range caps {
		if err := checkCapability(p.Protocol, c); err != nil {
			return variant{}, err
		}
	}
	native, err := parseMutable(p.Protocol, mutable)
	return variant{params: p, zfs: merge(p.ZFS, native)}, err
}

// asksForDisk reports whether the request explicitly asks for a disk filesystem. It ignores
// the type ext4 in a capability, because old provisioners send ext4 for every volume.
func (p params) asksForDisk(given map[string]string, caps []volume.Capability) bool {
	chosen := func(c volume.Capability) bool { return p.fsTypeOf(c) != volume.DefaultFilesystem }
	return p.kind() == volume.Disk && (given["fsType"] != "" || slices.ContainsFunc(caps, chosen))
}

// asksForNFS reports whether the fstype parameter of Kubernetes names NFS. A sidecar passes that
// parameter as it is only to GetCapacity. In fsType or a capability, NFS rules out iSCSI anyway.
func (p params) asksForNFS(given map[string]string) bool {
	return p.kind() == volume.Filesystem && volume.IsNFSFilesystem(input.Word(given["csi.storage.k8s.io/fstype"]))
}

// withProtocol returns a copy of c that uses the given protocol. If the request does not
// allow that protocol, c is returned unchanged. Callers use it to match a content source or
// an existing volume.
func (c creation) withProtocol(protocol string) creation {
	for _, v := range c.allowed {
		if v.params.Protocol == protocol {
			c.variant = v
			c.caps = canonicalCaps(v.params, c.request.Capabilities)
		}
	}
	return c
}

// filesystems returns the filesystem types that caps specifies. Each element of caps has the
// format of Capability.String.
func filesystems(caps []string) []string {
	var list []string
	for _, text := range caps {
		if c, ok := volume.ParseCapability(text); ok && c.Type == volume.Mount && c.FSType != "" {
			list = append(list, c.FSType)
		}
	}
	return list
}

// withFilesystemOf returns a copy of p in which FSType is the volume's actual filesystem
// type. A type in caps overrides the fsType parameter.
func (p params) withFilesystemOf(caps []string) params {
	if list := filesystems(caps); len(list) > 0 && !slices.Contains(list, p.FSType) {
		p.FSType = list[0]
	}
	return p
}
