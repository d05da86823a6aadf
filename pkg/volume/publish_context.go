package volume

import (
	"io/fs"
	"path"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// The keys of a publish context.
const (
	KeyProtocol  = "protocol"
	KeyReadOnly  = "readonly"
	KeyMode      = "mode"
	KeyServer    = "server"
	KeyShare     = "share"
	KeyIQN       = "iqn"
	KeyPortals   = "portals"
	KeyLUN       = "lun"
	KeySerial    = "serial"
	KeyInitiator = "initiator"
	KeyCHAP      = "chap"

	KeyGeneration = "generation"
	KeyNQN        = "nqn"
	KeyMultipath  = "multipath"
	KeyDataset    = "dataset"

	KeyPublication = "publication"
	KeyIsolation   = "isolation"
)

// IsolationRequired is the value of KeyIsolation and of PropIsolation.
const IsolationRequired = "required"

// maxPortals is the maximum number of portals in a publish context. It limits the time
// that a node spends on connection attempts.
const maxPortals = 16

// PublishContext holds the data that a node needs to reach a volume. ControllerPublishVolume
// returns it, and the orchestrator passes it to the node.
type PublishContext struct {
	// Protocol is one of Protocols.
	Protocol string
	// ReadOnly is true if the controller granted only read access.
	ReadOnly bool
	// Mode is the access mode of the publication. Older controllers leave it unset.
	Mode AccessMode
	// Generation counts the promotions of the pool before the publication. Older controllers leave it zero.
	Generation uint64
	// Publication identifies this publication among those of the volume.
	Publication PublicationID
	// NeedsIsolation is true if the node must not mount the volume while its pods can reach the NFS server.
	NeedsIsolation bool
	// Format controls whether the node may create a filesystem on a disk.
	Format Format
	// Zeroed is true if this is the first publication of a new disk, which contained only zeros at that time.
	// Older controllers leave it unset.
	Zeroed bool
	// Root is the owner and mode of the root of a disk's new filesystem, or nil for the mkfs defaults.
	Root *Root
	// Multipath is true if the node must connect to all portals of a disk at once.
	Multipath bool

	// Dataset is set if the node is the storage host and uses the volume directly. Of the fields below, such a context has
	// only Serial, and for a filesystem Share.
	Dataset string

	// Server is the host name or IP address (without brackets) of the NFS server. Share is the
	// absolute path of the export.
	Server, Share string

	// NQN is the name of an NVMe subsystem. It replaces IQN and LUN.
	NQN string
	// The remaining fields apply only to disks. IQN, Portals and LUN locate the disk. Portals
	// have the form HOST:PORT, with IPv6 in brackets, and are tried in order. Serial is the
	// volume's UUID, which the disk must report as its serial number.
	IQN     string
	Portals []string
	LUN     int
	Serial  string
	// Initiator is the IQN or NQN that may access the target. The node checks it against its own name.
	Initiator string
	// CHAP selects the source of the node's credentials.
	CHAP CHAPMode
}

// Map encodes the context for a CSI response. ParsePublishContext decodes it.
func (c PublishContext) Map() map[string]string {
	m := c.Contact()
	m[KeyProtocol] = c.Protocol
	if c.ReadOnly {
		m[KeyReadOnly] = "true"
	}
	if c.Generation > 0 {
		m[KeyGeneration] = strconv.FormatUint(c.Generation, 10)
	}
	if c.Publication > 0 {
		m[KeyPublication] = c.Publication.String()
	}
	if c.NeedsIsolation {
		m[KeyIsolation] = IsolationRequired
	}
	if c.Mode.Known() {
		m[KeyMode] = c.Mode.String()
	}
	if KindOf(c.Protocol) == Disk {
		c.putDisk(m)
	}
	return m
}

// Contact encodes only the keys that belong to the protocol.
func (c PublishContext) Contact() map[string]string {
	m := map[string]string{}
	if c.Dataset != "" {
		m[KeyDataset], m[KeySerial] = c.Dataset, c.Serial
		if c.Share != "" {
			m[KeyShare] = c.Share
		}
		return m
	}
	switch c.Protocol {
	case NFS:
		m[KeyServer] = c.Server
		m[KeyShare] = c.Share
	case ISCSI:
		m[KeyIQN] = c.IQN
		m[KeyLUN] = strconv.Itoa(c.LUN)
		c.putLogin(m)
	case NVMe:
		m[KeyNQN] = c.NQN
		c.putLogin(m)
	}
	return m
}

func (c PublishContext) putLogin(m map[string]string) {
	m[KeyPortals] = strings.Join(c.Portals, ",")
	m[KeySerial] = c.Serial
	m[KeyInitiator] = c.Initiator
	m[KeyCHAP] = string(c.CHAP)
}

// ParsePublishContext decodes a publish context and ignores unknown keys. For a missing or
// invalid value it returns a fault.Invalid error that names the key.
func ParsePublishContext(m map[string]string) (PublishContext, error) {
	if len(m) == 0 {
		return PublishContext{}, fault.New(fault.Invalid,
			"the publish context is missing: pass the context that ControllerPublishVolume returned")
	}
	p := parser{m: m}
	c := PublishContext{Protocol: p.need(KeyProtocol, func(s string) bool { return KindOf(s) != 0 })}
	if s, ok := m[KeyReadOnly]; ok {
		p.check(KeyReadOnly, s, s == "true" || s == "false")
		c.ReadOnly = s == "true"
	}
	if s, ok := m[KeyGeneration]; ok {
		var err error
		c.Generation, err = strconv.ParseUint(s, 10, 64)
		p.check(KeyGeneration, s, err == nil)
	}
	if s, ok := m[KeyPublication]; ok {
		c.Publication, ok = ParsePublicationID(s)
		p.check(KeyPublication, s, ok)
	}
	c.NeedsIsolation = m[KeyIsolation] == IsolationRequired
	if s, ok := m[KeyMode]; ok {
		c.Mode, ok = ParseAccessMode(s)
		p.check(KeyMode, s, ok)
	}
	switch _, isLocal := m[KeyDataset]; {
	case isLocal:
		p.local(&c)
	case c.Protocol == NFS:
		c.Server = p.need(KeyServer, validHost)
		c.Share = p.need(KeyShare, ValidShare)
	case c.Protocol == ISCSI:
		c.IQN = p.need(KeyIQN, validIQN)
		p.login(&c, validIQN)
		c.LUN, _ = strconv.Atoi(p.need(KeyLUN, validLUN))
	case c.Protocol == NVMe:
		c.NQN = p.need(KeyNQN, validNQN)
		p.login(&c, validNQN)
	}
	if KindOf(c.Protocol) == Disk {
		p.disk(&c)
	}
	if p.err != nil {
		return PublishContext{}, p.err
	}
	return c, nil
}

// parser reads the values of a publish context and records the first error.
type parser struct {
	m   map[string]string
	err error
}

func (p *parser) login(c *PublishContext, validName func(string) bool) {
	c.Portals = strings.Split(p.need(KeyPortals, validPortals), ",")
	c.Serial = p.need(KeySerial, ValidUUID)
	c.Initiator = p.need(KeyInitiator, validName)
	c.CHAP = CHAPMode(p.need(KeyCHAP, func(s string) bool { return CHAPMode(s).Valid() }))
}

// local reads the keys of a local volume. The node uses them only if they equal its grant.
func (p *parser) local(c *PublishContext) {
	c.Dataset = p.need(KeyDataset, func(s string) bool { return strings.Contains(s, "/") && fs.ValidPath(s) })
	c.Serial = p.need(KeySerial, ValidUUID)
	if KindOf(c.Protocol) == Filesystem {
		c.Share = p.need(KeyShare, path.IsAbs)
	}
}

func (p *parser) need(key string, valid func(string) bool) string {
	v, ok := p.m[key]
	if !ok {
		p.fail("the publish context lacks %q: pass the context that ControllerPublishVolume returned", key)
		return ""
	}
	p.check(key, v, valid(v))
	return v
}

func (p *parser) check(key, value string, ok bool) {
	if !ok {
		p.fail("key %q of the publish context has the invalid value %q: pass the context that ControllerPublishVolume returned", key, Printable(value))
	}
}

func (p *parser) fail(format string, args ...any) {
	if p.err == nil {
		p.err = fault.New(fault.Invalid, format, args...)
	}
}

// ValidShare reports whether s is a safe path for an NFS export. It rejects characters that
// are special to mount.nfs, in fstab or in mount options.
func ValidShare(s string) bool {
	return len(s) < 4096 && path.IsAbs(s) && path.Clean(s) == s && s != "/" &&
		!strings.ContainsFunc(s, func(r rune) bool {
			return r <= ' ' || r >= 0x7f || strings.ContainsRune(`,"'\#:`, r)
		})
}

// validLUN reports whether s is a LUN in canonical decimal form. It rejects LUN 0, which the
// driver never uses. If LUN 0 were removed during a session, the node would see a blank disk
// instead of an error.
func validLUN(s string) bool {
	n, err := strconv.Atoi(s)
	return err == nil && n >= 1 && n <= MaxLUN && strconv.Itoa(n) == s
}
