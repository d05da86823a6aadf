package volume

import "slices"

// The names of the protocols.
const (
	NFS   = "nfs"
	ISCSI = "iscsi"
	NVMe  = "nvme"
)

// Kind is what a protocol gives to a node. The zero value is the kind of an unknown protocol, so a
// damaged volume is neither a Filesystem nor a Disk.
type Kind int

const (
	// Filesystem is a ZFS filesystem that the storage host mounts. Many nodes can write to it.
	Filesystem Kind = iota + 1
	// Disk is a zvol. The node formats and grows its filesystem, which only one node may write to.
	Disk
)

// Protocol describes one way to serve volumes. Each protocol also needs an exporter and an attacher.
type Protocol struct {
	Name string
	Kind Kind
	// Port is the server's default port.
	Port uint16
	// Credentials is true if each node must present a password.
	Credentials bool
	// IsOptional is true if the protocol is off by default, and a class must name it.
	IsOptional bool
}

var protocols = []Protocol{
	{Name: NFS, Kind: Filesystem, Port: DefaultNFSPort},
	{Name: ISCSI, Kind: Disk, Port: DefaultISCSIPort, Credentials: true},
	{Name: NVMe, Kind: Disk, Port: DefaultNVMePort, Credentials: true, IsOptional: true},
}

// AddProtocol adds a protocol to the table. It is for tests, and must be called during the
// initialization of the program.
func AddProtocol(p Protocol) { protocols = append(protocols, p) }

// ProtocolNamed returns a row of the table, or the zero Protocol for an unknown name.
func ProtocolNamed(name string) Protocol {
	if i := slices.IndexFunc(protocols, func(p Protocol) bool { return p.Name == name }); i >= 0 {
		return protocols[i]
	}
	return Protocol{}
}

// KindOf returns the kind of the named protocol.
func KindOf(protocol string) Kind { return ProtocolNamed(protocol).Kind }

// Protocols returns the names of all protocols, beginning with the default one.
func Protocols() []string {
	var names []string
	for _, p := range protocols {
		names = append(names, p.Name)
	}
	return names
}

// Protocols returns the names of the protocols of this kind.
func (k Kind) Protocols() []string {
	return slices.DeleteFunc(Protocols(), func(name string) bool { return KindOf(name) != k })
}

// DefaultProtocols returns the names of the protocols that are not optional.
func DefaultProtocols() []string {
	return slices.DeleteFunc(Protocols(), func(name string) bool { return ProtocolNamed(name).IsOptional })
}

// OptionalLast returns the names in their order, but with those of optional protocols at the end.
func OptionalLast(names []string) []string {
	var others, optional []string
	for _, name := range names {
		if ProtocolNamed(name).IsOptional {
			optional = append(optional, name)
		} else {
			others = append(others, name)
		}
	}
	return append(others, optional...)
}
