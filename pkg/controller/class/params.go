package class

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Params are the StorageClass parameters of a volume, checked and with their
// defaults filled in.
type Params struct {
	Pool     string
	Protocol string
	// FSType is the filesystem type of a disk. A type in a volume capability overrides it.
	FSType string
	Thin   bool
	// Full is true if the volume gets its own copy of the source's data. Otherwise the volume
	// shares blocks with its source.
	Full bool
	// ZFS holds the native ZFS properties to set on the volume.
	ZFS map[string]string
	// Squash, AnonUID and AnonGID control how an NFS export maps users.
	Squash           string
	AnonUID, AnonGID uint32
	Root             zfs.Root
	// Ephemeral is true if the volume exists only for the lifetime of one pod.
	Ephemeral bool
	// MountOptions apply if the capability has no mount flags.
	MountOptions string
	// KeepDeleted is how long the volume stays in the trash after its deletion. SkipsTrash is true if someone has
	// set that time to zero. Without either, the host's default applies.
	KeepDeleted time.Duration
	SkipsTrash  bool
	Encryption
}

// Kind returns the kind of the volume's protocol, or zero if the protocol is unknown.
func (p Params) Kind() volume.Kind { return volume.KindOf(p.Protocol) }

// HasCredentials reports whether each node needs a password for the volume.
func (p Params) HasCredentials() bool { return volume.ProtocolNamed(p.Protocol).Credentials }

// orList names the protocols of a kind in a message.
func orList(k volume.Kind) string { return strings.Join(k.Protocols(), " or ") }

// These defaults must not change. They are stored with each volume, so after a change a
// repeated CreateVolume request would no longer match the existing volume.
const (
	defaultVolBlockSize = 16 << 10
	defaultAnonID       = 65534 // nobody, exports(5)
	maxMountOptions     = 1 << 10
)

// DefaultRoot is the owner and mode that ZFS and mkfs give a new root directory.
var DefaultRoot = zfs.Root{Mode: 0o755}

// The values of parameter cloneMode.
const (
	cloneLinked = "linked"
	cloneFull   = "full"
)

// zfsProperties lists the allowed `zfs.<property>` parameters and their valid values. These
// properties only affect how data is stored. Properties that control mount points, sharing
// or quotas are not allowed.
var zfsProperties = map[string]struct {
	values  string
	kind    volume.Kind // zero if the property applies to all volumes
	mutable bool        // may change during a volume's life
}{
	"compression":    {values: `on|off|lz4|lzjb|zle|gzip(-[1-9])?|zstd(-([1-9]|1[0-9]))?|zstd-fast(-([1-9]|10|[2-9]0|100|500|1000))?`, mutable: true},
	"recordsize":     {values: `[1-9][0-9]*[KkMm]?`, kind: volume.Filesystem, mutable: true},
	"volblocksize":   {values: `[1-9][0-9]*[Kk]?`, kind: volume.Disk},
	"sync":           {values: `standard|always|disabled`, mutable: true},
	"logbias":        {values: `latency|throughput`, mutable: true},
	"atime":          {values: `on|off`, kind: volume.Filesystem, mutable: true},
	"xattr":          {values: `on|off|sa|dir`, kind: volume.Filesystem},
	"acltype":        {values: `off|noacl|posix|posixacl`, kind: volume.Filesystem},
	"copies":         {values: `[123]`, mutable: true},
	"dedup":          {values: `on|off|verify|sha256(,verify)?|sha512(,verify)?|skein(,verify)?|edonr,verify`, mutable: true},
	"primarycache":   {values: `all|none|metadata`, mutable: true},
	"secondarycache": {values: `all|none|metadata`, mutable: true},
	"checksum":       {values: `on|off|fletcher2|fletcher4|sha256|noparity|sha512|skein|edonr`, mutable: true},
}

// zfsPatterns returns the compiled values of zfsProperties.
var zfsPatterns = sync.OnceValue(func() map[string]*regexp.Regexp {
	patterns := map[string]*regexp.Regexp{}
	for name, rule := range zfsProperties {
		patterns[name] = regexp.MustCompile(`^(` + rule.values + `)$`)
	}
	return patterns
})

var baseParameters = []string{
	"pool", "protocol", "fsType", "thin", "squash", "anonuid", "anongid",
	"mode", "uid", "gid", "mountOptions", "cloneMode", "encryption", "kms", "relock", ParamKeepDeleted,
}

// A router replaces ParamSelector with ParamPool before a request reaches a host.
const (
	ParamPool     = "pool"
	ParamSelector = "poolSelector"
)

// The kubelet sets these keys for an ephemeral volume, and the node passes them to CreateVolume. A
// StorageClass cannot set these keys, because the sidecars reject them.
const (
	ParamEphemeral    = volume.ContextEphemeral
	ParamPodName      = "csi.storage.k8s.io/pod.name"
	ParamPodNamespace = "csi.storage.k8s.io/pod.namespace"
)

// KnownParameters returns the names of every parameter, sorted.
func KnownParameters() []string {
	list := slices.Concat(baseParameters, policyParameters)
	for p := range zfsProperties {
		list = append(list, "zfs."+p)
	}
	slices.Sort(list)
	return list
}

// IsIgnoredKey reports whether a parameter is meant for the sidecars. This covers the
// csi.storage.k8s.io/ prefix and the secret references of CSI 0.2.
func IsIgnoredKey(key string) bool {
	if strings.HasPrefix(key, "csi.storage.k8s.io/") {
		return true
	}
	switch key {
	case "csiProvisionerSecretName", "csiProvisionerSecretNamespace",
		"csiControllerPublishSecretName", "csiControllerPublishSecretNamespace",
		"csiNodeStageSecretName", "csiNodeStageSecretNamespace",
		"csiNodePublishSecretName", "csiNodePublishSecretNamespace",
		"csiSnapshotterSecretName", "csiSnapshotterSecretNamespace":
		return true
	}
	return false
}

// Parse parses and validates the normalized parameters in m. If m specifies no pool, the first
// configured pool is used. If m specifies no protocol, the given one is used.
func (r Rules) Parse(protocol string, m map[string]string) (Params, error) {
	p := Params{
		Pool:     r.pools[0],
		Protocol: protocol,
		FSType:   volume.DefaultFilesystem,
		Thin:     true,
		ZFS:      map[string]string{},
		Squash:   "none", AnonUID: defaultAnonID, AnonGID: defaultAnonID,
		Root: DefaultRoot,
	}
	for _, key := range slices.Sorted(maps.Keys(m)) {
		if IsIgnoredKey(key) && key != ParamEphemeral || slices.Contains(policyParameters, key) {
			continue
		}
		if err := p.set(key, m[key]); err != nil {
			return Params{}, err
		}
	}
	if !slices.Contains(r.pools, p.Pool) {
		return Params{}, fault.New(fault.Invalid, "parameter pool: no pool %q is configured; the pools are %s", volume.Printable(p.Pool), strings.Join(r.pools, ", "))
	}
	if !slices.Contains(r.protocols, p.Protocol) {
		return Params{}, fault.New(fault.Invalid, "parameter protocol is %q; the enabled protocols are %s", volume.Printable(p.Protocol), strings.Join(slices.Sorted(slices.Values(r.protocols)), ", "))
	}
	if err := p.checkEncryption(); err != nil {
		return Params{}, err
	}
	return p, p.checkProtocol(m)
}

func (p *Params) set(key, value string) error {
	switch key {
	case "pool":
		p.Pool = value
	case "protocol":
		p.Protocol = value
	case "fsType":
		p.FSType = value
	case "thin":
		return parseBool(key, value, &p.Thin)
	case "cloneMode":
		if value != cloneLinked && value != cloneFull {
			return InvalidParam(key, value, "linked or full")
		}
		p.Full = value == cloneFull
	case "encryption", "kms", "relock":
		return p.setEncryption(key, value)
	case ParamKeepDeleted:
		return p.setKeepDeleted(value)
	case "squash":
		if value != "none" && value != "root" && value != "all" {
			return InvalidParam(key, value, "none, root or all")
		}
		p.Squash = value
	case "anonuid":
		return parseID(key, value, &p.AnonUID)
	case "anongid":
		return parseID(key, value, &p.AnonGID)
	case "uid":
		return parseID(key, value, &p.Root.UID)
	case "gid":
		return parseID(key, value, &p.Root.GID)
	case "mode":
		n, err := strconv.ParseUint(value, 8, 32)
		if err != nil || n > 0o7777 {
			return InvalidParam(key, value, input.WantMode)
		}
		p.Root.Mode = uint32(n)
	case ParamEphemeral:
		return parseBool(key, value, &p.Ephemeral)
	case "mountOptions":
		if len(value) > maxMountOptions || strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r == 0x7f }) {
			return fault.New(fault.Invalid, "parameter mountOptions must be one line of at most %d bytes", maxMountOptions)
		}
		p.MountOptions = value
	default:
		return p.setZFS(key, value)
	}
	return nil
}

func (p *Params) setZFS(key, value string) error {
	name, ok := strings.CutPrefix(key, "zfs.")
	pattern, listed := zfsPatterns()[name]
	if !ok || !listed {
		return unknownParameter(key)
	}
	if !pattern.MatchString(value) {
		return InvalidParam(key, value, propertyValues(name))
	}
	p.ZFS[name] = value
	return nil
}

// checkProtocol applies the defaults of the volume's protocol. It rejects parameters that do
// not apply to this protocol, because ignoring them would hide a mistake in the
// StorageClass.
func (p *Params) checkProtocol(given map[string]string) error {
	for name := range p.ZFS {
		if only := zfsProperties[name].kind; only != 0 && only != p.Kind() {
			return fault.New(fault.Invalid, "parameter zfs.%s is for protocol %s, but this volume uses %s", name, orList(only), p.Protocol)
		}
	}
	var foreign []string
	if p.Kind() == volume.Filesystem {
		if !volume.IsNFSFilesystem(p.FSType) && !volume.IsDiskFilesystem(p.FSType) { // a disk filesystem type such as ext4 is ignored for NFS
			foreign = []string{"fsType"}
		}
		p.FSType = ""
	} else {
		foreign = []string{"squash", "anonuid", "anongid"}
		p.Squash, p.AnonUID, p.AnonGID = "", 0, 0
		if err := CheckFSType(p.FSType); err != nil {
			return fault.New(fault.Invalid, "parameter fsType: %w", err)
		}
		if _, ok := p.ZFS["volblocksize"]; !ok {
			p.ZFS["volblocksize"] = strconv.Itoa(defaultVolBlockSize)
		}
	}
	for _, key := range foreign {
		if _, ok := given[key]; ok {
			return fault.New(fault.Invalid, "parameter %s does not apply to protocol %s: remove it", key, p.Protocol)
		}
	}
	return p.NormalizeBlocks()
}

// NormalizeBlocks validates the block sizes and converts them to bytes, which is the unit
// that ZFS reports.
func (p *Params) NormalizeBlocks() error {
	for _, name := range []string{"recordsize", "volblocksize"} {
		if v, ok := p.ZFS[name]; ok {
			n, limit := parseBlockSize(v), int64(1<<20)
			if name == "volblocksize" {
				limit = 128 << 10
			}
			if n < 512 || n > limit || n&(n-1) != 0 {
				return InvalidParam("zfs."+name, v, propertyValues(name))
			}
			p.ZFS[name] = strconv.FormatInt(n, 10)
		}
	}
	return nil
}

// parseBlockSize parses a size such as 16384, 16K or 1M. It returns zero if s is invalid.
func parseBlockSize(s string) int64 {
	if n, ok := input.BlockSize(s); ok {
		return n
	}
	return 0
}

// InvalidParam returns fault.Invalid for a parameter's value. want describes the valid values.
func InvalidParam(key, value, want string) error {
	return fault.New(fault.Invalid, "parameter %s is %q; it must be %s", key, volume.Printable(value), want)
}

func parseBool(key, value string, to *bool) error {
	switch value {
	case "true":
		*to = true
	case "false":
		*to = false
	default:
		return InvalidParam(key, value, input.WantBool)
	}
	return nil
}

func parseID(key, value string, to *uint32) error {
	n, err := strconv.ParseUint(value, 10, 32)
	if err != nil || n == 1<<32-1 { // (uid_t)-1 means "no change" to chown(2)
		return InvalidParam(key, value, "a numeric id such as 1000")
	}
	*to = uint32(n)
	return nil
}

// Canonical returns the parameters in the form used for storage and comparison.
func (p Params) Canonical() map[string]string {
	m := map[string]string{"pool": p.Pool, "protocol": p.Protocol, "thin": strconv.FormatBool(p.Thin)}
	if p.MountOptions != "" {
		m["mountOptions"] = p.MountOptions
	}
	// Store cloneMode only if it differs from the default. Older volumes were stored without
	// this key, and they must still match a repeated request.
	if p.Full {
		m["cloneMode"] = cloneFull
	}
	if p.Ephemeral {
		m[ParamEphemeral] = "true"
	}
	if p.HasKeepDeleted() {
		m[ParamKeepDeleted] = p.KeepDeleted.String()
	}
	p.storeEncryption(m)
	for k, v := range p.ZFS {
		m["zfs."+k] = v
	}
	// For a disk, store uid, gid and mode only if they differ from the defaults. Older disks were
	// stored without these keys, and they must still match a repeated request.
	if p.Kind() != volume.Disk || p.Root != DefaultRoot {
		m["uid"] = strconv.FormatUint(uint64(p.Root.UID), 10)
		m["gid"] = strconv.FormatUint(uint64(p.Root.GID), 10)
		m["mode"] = strconv.FormatUint(uint64(p.Root.Mode), 8)
	}
	if p.Kind() == volume.Disk {
		m["fsType"] = p.FSType
		return m
	}
	m["squash"] = p.Squash
	m["anonuid"] = strconv.FormatUint(uint64(p.AnonUID), 10)
	m["anongid"] = strconv.FormatUint(uint64(p.AnonGID), 10)
	return m
}

// FromCanonical is the inverse of Params.Canonical.
func FromCanonical(m map[string]string) (Params, error) {
	p := Params{ZFS: map[string]string{}, Root: DefaultRoot}
	for key, value := range m {
		if err := p.set(key, value); err != nil {
			return Params{}, err
		}
	}
	return p, nil
}

// VolumeContext returns the CSI volume context, which the orchestrator passes to later calls.
func (p Params) VolumeContext() map[string]string {
	m := map[string]string{volume.ContextProtocol: p.Protocol}
	if p.Kind() == volume.Disk {
		m[volume.ContextFSType] = p.FSType
	}
	if p.MountOptions != "" {
		m[volume.ContextMountOptions] = p.MountOptions
	}
	if p.Ephemeral {
		m[volume.ContextEphemeral] = "true"
	}
	return m
}

// Merge returns a new map with the entries of a and b. The entries of b take precedence.
func Merge(a, b map[string]string) map[string]string {
	m := map[string]string{}
	maps.Copy(m, a)
	maps.Copy(m, b)
	return m
}
