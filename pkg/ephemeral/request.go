package ephemeral

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/node"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Request holds the arguments of Publish.
type Request struct {
	// Handle is the orchestrator's ID of the volume.
	Handle, TargetPath string
	Capability         volume.Capability
	ReadOnly           bool
	// VolumeContext holds the pod's volumeAttributes and the pod details that the kubelet adds.
	VolumeContext map[string]string
}

// IsRequested reports whether a publish request is for an ephemeral volume. Such a request
// has no staging path and carries the kubelet's ephemeral flag. A pod cannot forge the flag,
// because the kubelet overwrites it.
func IsRequested(stagingPath string, volumeContext map[string]string) bool {
	return stagingPath == "" && volumeContext[volume.ContextEphemeral] == "true"
}

// kubeletKeyPrefix is the prefix of the keys that the kubelet adds to the volume context.
const kubeletKeyPrefix = "csi.storage.k8s.io/"

const (
	attributeSize     = "size"
	attributeProtocol = "protocol"
)

// attributes maps the volumeAttributes that a pod is allowed to set to their valid values.
// The size and protocol attributes are checked separately. Keep this map in sync with
// docs/storage-classes.md.
//
// A pod cannot choose settings that affect other users. The "pool", "copies" and "dedup"
// settings consume shared space and memory. Strong compression and strong checksums consume
// CPU time on the storage host. With very small blocks, the overhead can exceed the volume's
// size. Mount options and export settings are not allowed either. Neither is "kms", because a
// KMS can belong to another tenant.
var attributes = map[string]rule{
	"fsType":           oneOf(volume.DiskFilesystems()...),
	"encryption":       oneOf("on", "off"),
	"uid":              numericID,
	"gid":              numericID,
	"mode":             {regexp.MustCompile(`^0[0-7]{3}$`).MatchString, "an octal mode up to 0777, such as 0770"},
	"zfs.compression":  oneOf("on", "off", "lz4", "zle"),
	"zfs.recordsize":   oneOf("4K", "8K", "16K", "32K", "64K", "128K", "256K", "512K", "1M"),
	"zfs.volblocksize": oneOf("8K", "16K", "32K", "64K", "128K"),
	"zfs.atime":        oneOf("on", "off"),
	"zfs.xattr":        oneOf("on", "off", "sa", "dir"),
	"zfs.acltype":      oneOf("off", "noacl", "posix", "posixacl"),
	"zfs.sync":         oneOf("standard", "disabled"),
}

// rule restricts the normalized value of an attribute.
type rule struct {
	allows func(string) bool
	want   string
}

var numericID = rule{regexp.MustCompile(`^[0-9]{1,10}$`).MatchString, "a numeric ID such as 1000"}

func oneOf(values ...string) rule {
	return rule{func(v string) bool { return slices.Contains(values, v) }, "one of " + strings.Join(values, ", ")}
}

// KnownAttributes returns the names of the attributes that a pod may set, sorted.
func KnownAttributes() []string {
	names := slices.AppendSeq([]string{attributeSize, attributeProtocol}, maps.Keys(attributes))
	slices.Sort(names)
	return names
}

// normalize converts volume attributes to their canonical spelling, so that they can be
// validated and compared.
func normalize(given map[string]string) (map[string]string, error) {
	m, err := class.Normalize(given, KnownAttributes())
	if err != nil {
		return nil, fault.New(fault.Invalid, "volumeAttributes: %w", err)
	}
	if bytes, ok := input.Size(m[attributeSize]); ok {
		m[attributeSize] = strconv.FormatInt(bytes, 10)
	}
	return m, nil
}

func (r *Request) check() error {
	if !handlePattern().MatchString(r.Handle) {
		return fault.New(fault.Invalid, "%q cannot be the ID of an ephemeral volume: use at most 100 letters, digits, '.', '_' and '-'", volume.Printable(r.Handle))
	}
	if err := node.CheckPath("target path", r.TargetPath); err != nil {
		return err
	}
	return checkCapability(r.Capability)
}

// userAttributes returns the volume context without the keys that the kubelet adds.
func (r *Request) userAttributes() map[string]string {
	given := map[string]string{}
	for key, value := range r.VolumeContext {
		if !strings.HasPrefix(key, kubeletKeyPrefix) {
			given[key] = value
		}
	}
	return given
}

// podParameters returns the parameters that mark a volume as ephemeral and identify the pod
// that uses it.
func (r *Request) podParameters() map[string]string {
	m := map[string]string{class.ParamEphemeral: "true"}
	for _, key := range []string{class.ParamPodName, class.ParamPodNamespace} {
		m[key] = r.VolumeContext[key]
	}
	return m
}

// newRecord builds the record of a new volume. It fails if the attributes are invalid or the
// node's configuration forbids them.
func (s *Service) newRecord(r *Request) (*record, error) {
	if s.cfg.Pool == "" {
		return nil, fault.New(fault.Precondition, "ephemeral volumes are disabled on this node: use a claim, or set ephemeral.pool in the node's configuration")
	}
	given, err := normalize(r.userAttributes())
	if err != nil {
		return nil, err
	}
	rec := &record{
		Handle: r.Handle, VolumeID: s.volumeID(r.Handle), TargetPath: r.TargetPath, NodeID: s.cfg.Node.ID(),
		Pod:        volume.Printable(r.VolumeContext[class.ParamPodNamespace] + "/" + r.VolumeContext[class.ParamPodName]),
		Attributes: r.userAttributes(), Parameters: map[string]string{"pool": s.cfg.Pool},
		Bytes: s.cfg.DefaultBytes, LimitBytes: s.cfg.MaxBytes, State: statePending,
	}
	protocol := volume.OptionalLast(s.cfg.Protocols)[0]
	for _, key := range slices.Sorted(maps.Keys(given)) {
		value := given[key]
		switch rule, known := attributes[key]; {
		case key == attributeProtocol:
			if protocol = value; !slices.Contains(s.cfg.Protocols, protocol) {
				return nil, invalidAttributeError(key, value, strings.Join(s.cfg.Protocols, " or "))
			}
		case key == attributeSize:
			var ok bool
			if rec.Bytes, ok = input.Size(value); !ok || rec.Bytes == 0 {
				return nil, invalidAttributeError(key, value, input.WantSize)
			}
			if rec.Bytes > s.cfg.MaxBytes {
				return nil, fault.New(fault.Invalid, "volumeAttributes: size is %s, but an ephemeral volume is limited to %s: use a claim for a larger volume", volume.Size(rec.Bytes), volume.Size(s.cfg.MaxBytes))
			}
		case !known:
			return nil, fault.New(fault.Invalid, "volumeAttributes: %q is not known: use one of %s", volume.Printable(key), strings.Join(KnownAttributes(), ", "))
		case !rule.allows(value):
			return nil, invalidAttributeError(key, value, rule.want)
		default:
			rec.Parameters[key] = value
		}
	}
	rec.Parameters[attributeProtocol] = protocol
	return rec, nil
}

func invalidAttributeError(key, value, want string) error {
	return fault.New(fault.Invalid, "volumeAttributes: %s is %q; it must be %s", key, volume.Printable(value), want)
}

// checkSameRequest returns an error if r differs from the request that created the record.
func (rec *record) checkSameRequest(r *Request) error {
	was, err := normalize(rec.Attributes)
	if err != nil {
		return err
	}
	is, err := normalize(r.userAttributes())
	switch {
	case err != nil:
		return err
	case rec.TargetPath != r.TargetPath:
		return fault.New(fault.Exists, "ephemeral volume %s is published at %s: unpublish it there first", r.Handle, rec.TargetPath)
	case !maps.Equal(was, is):
		return fault.New(fault.Exists, "ephemeral volume %s was created with different volumeAttributes: unpublish it first", r.Handle)
	}
	return nil
}
