package class

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Rules holds the settings of a controller that decide which parameters are valid.
type Rules struct {
	// pools and protocols list the configured names. The first name of each list is its default.
	pools, protocols []string
}

// NewRules returns the rules for the given names. The default protocol is used if a request does
// not determine the protocol, and can be empty.
func NewRules(pools, protocols []string, defaultProtocol string) Rules {
	protocols = slices.Clone(protocols)
	if i := slices.Index(protocols, cmp.Or(defaultProtocol, volume.Protocols()[0])); i > 0 {
		protocols[0], protocols[i] = protocols[i], protocols[0]
	}
	return Rules{pools, volume.OptionalLast(protocols)}
}

// Variant holds the parameters of a request, resolved for one protocol.
type Variant struct {
	Params Params
	// Properties contains the native ZFS properties of the new volume, including the properties from
	// mutable parameters.
	Properties map[string]string
	Policy     Policy
	// NeedsSource is true for an optional protocol that the request does not name. Only a source or an
	// existing volume with that protocol selects it.
	NeedsSource bool
}

// CheckSelected refuses a protocol that must not be inferred. The protocol of the source can be empty.
func (v Variant) CheckSelected(ofSource string) error {
	if v.NeedsSource && v.Params.Protocol != ofSource {
		return fault.New(fault.Invalid, "only protocol %s can serve the request, but it is never inferred: set the parameter protocol", v.Params.Protocol)
	}
	return nil
}

// Variants parses a request once for each enabled protocol, and returns the valid results in
// order of preference. If the request specifies a protocol, there is only one result.
func (r Rules) Variants(parameters, mutable map[string]string, caps []volume.Capability) ([]Variant, error) {
	var list []Variant
	var refusal error
	var reasons []string
	sameReason := true
	for _, protocol := range r.protocols {
		v, err := r.parseVariant(protocol, parameters, mutable, caps)
		needsSource := volume.ProtocolNamed(protocol).IsOptional && len(r.protocols) > 1
		switch {
		case err != nil && needsSource: // the other protocols give the reasons
		case err != nil:
			sameReason = sameReason && (refusal == nil || refusal.Error() == err.Error())
			refusal = err
			reasons = append(reasons, fmt.Sprintf("with %s, %v", protocol, err))
		case v.Params.Protocol != protocol:
			return []Variant{v}, nil // the request specifies a protocol explicitly
		case needsSource:
			v.NeedsSource = true
			list = append(list, v)
		case v.Params.asksForDisk(parameters, caps), v.Params.asksForNFS(parameters):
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

// parseVariant parses and validates a request. It uses protocol only if the parameters do not
// specify one.
func (r Rules) parseVariant(protocol string, parameters, mutable map[string]string, caps []volume.Capability) (Variant, error) {
	p, err := r.Parse(protocol, parameters)
	if err != nil {
		return Variant{}, err
	}
	for _, c := range caps {
		if err := CheckCapability(p.Protocol, c); err != nil {
			return Variant{}, err
		}
	}
	native, err := ParseMutable(p.Protocol, mutable)
	if err != nil {
		return Variant{}, err
	}
	policy, err := PolicyChangeOf(parameters, mutable).Apply(Policy{}, p)
	if err != nil {
		return Variant{}, err
	}
	if p, err = p.WithKeepDeletedOf(parameters, policy); err == nil {
		p, err = p.WithKeepDeletedOf(mutable, policy)
	}
	return Variant{Params: p, Properties: Merge(p.ZFS, native), Policy: policy}, err
}

// asksForDisk reports whether the request explicitly asks for a disk filesystem. It ignores
// the type ext4 in a capability, because old provisioners send ext4 for every volume.
func (p Params) asksForDisk(given map[string]string, caps []volume.Capability) bool {
	chosen := func(c volume.Capability) bool { return p.FSTypeOf(c) != volume.DefaultFilesystem }
	return p.Kind() == volume.Disk && (given["fsType"] != "" || slices.ContainsFunc(caps, chosen))
}

// asksForNFS reports whether the fstype parameter of Kubernetes names NFS. A sidecar passes that
// parameter as it is only to GetCapacity. In fsType or a capability, NFS rules out iSCSI anyway.
func (p Params) asksForNFS(given map[string]string) bool {
	return p.Kind() == volume.Filesystem && volume.IsNFSFilesystem(input.Word(given["csi.storage.k8s.io/fstype"]))
}

// Filesystems returns the filesystem types that caps specifies. Each element of caps has the
// format of Capability.String.
func Filesystems(caps []string) []string {
	var list []string
	for _, text := range caps {
		if c, ok := volume.ParseCapability(text); ok && c.Type == volume.Mount && c.FSType != "" {
			list = append(list, c.FSType)
		}
	}
	return list
}

// WithFilesystemOf returns a copy of p in which FSType is the volume's actual filesystem
// type. A type in caps overrides the fsType parameter.
func (p Params) WithFilesystemOf(caps []string) Params {
	if list := Filesystems(caps); len(list) > 0 && !slices.Contains(list, p.FSType) {
		p.FSType = list[0]
	}
	return p
}
