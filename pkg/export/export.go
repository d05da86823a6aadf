// Package export defines how a storage host exports volumes, independently of the protocol.
// The desired state comes from the volumes' ZFS properties. An Exporter applies it to the
// kernel and verifies the result, but stores no state itself.
package export

import (
	"context"
	"net/netip"
	"slices"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Volume is the desired state of a volume's export. Only the nodes in Grants have access.
type Volume struct {
	// ID is the CSI volume ID. It is only used in messages and in the comments of export files.
	ID string
	// UUID identifies the volume and is never reused. It has 32 lower-case hexadecimal digits.
	// The SCSI serial number and the target's IQN are derived from the UUID.
	UUID string
	// Source is the filesystem's mount point (nfs) or the zvol's device path under /dev/zvol
	// (iscsi).
	Source string
	// SizeBytes is the size that the device must have (iscsi).
	SizeBytes int64
	// Portals are the addresses at which the volume is served.
	Portals []netip.AddrPort
	// Squash is the user ID mapping (nfs).
	Squash Squash
	// Grants has one entry per node, in any order.
	Grants []Grant
}

// Squash selects the client users that the NFS server maps to the anonymous user.
type Squash struct {
	// Mode is "none", "root" or "all".
	Mode string
	// AnonUID and AnonGID identify the anonymous user in the modes "root" and "all".
	AnonUID, AnonGID uint32
}

// Grant gives one node access to a volume.
type Grant struct {
	// Node is the node's name.
	Node string
	// Addresses are the node's unicast IP addresses. Only NFS uses them.
	Addresses []netip.Addr
	// Initiator is the node's iSCSI name (iscsi).
	Initiator string
	// ReadOnly makes the server refuse every write of this node.
	ReadOnly bool
	// CHAP holds the credentials that the node must present. If it is nil, only the initiator
	// name is checked (iscsi).
	CHAP *chap.Credentials
}

// Status is the current state of a volume's export in the kernel.
type Status struct {
	// UUID identifies the volume.
	UUID string
	// Complete reports whether all parts of the export exist.
	Complete bool
	// Clients is the sorted list of initiators or addresses that have access.
	Clients []string
	// Source is the exported directory or device, or "" if it is unknown.
	Source string
}

// Admits reports whether the node described by g currently has access to the export. For
// iSCSI, the node's initiator name must be among the clients. For NFS, one of the node's
// addresses must be among the clients.
func (s Status) Admits(protocol string, g Grant) bool {
	if protocol == volume.ISCSI {
		return slices.Contains(s.Clients, g.Initiator)
	}
	return slices.ContainsFunc(g.Addresses, func(a netip.Addr) bool { return slices.Contains(s.Clients, a.String()) })
}

// Foreign is an export that this driver instance does not manage.
type Foreign struct {
	// Name is HOST:/PATH (nfs) or the target name (iscsi).
	Name string
	// Client is the host or network that has access (nfs).
	Client string
	// Source is the exported directory or device, or "" if it is unknown.
	Source string
}

// Exporter manages the kernel's exports for one protocol. Its methods may be called
// concurrently for different volumes. The caller serialises calls for the same volume.
type Exporter interface {
	// Ensure exports v to exactly the nodes in v.Grants and verifies the result. A node that is
	// no longer in v.Grants loses its session. Ensure repairs an incomplete export and is cheap
	// if nothing needs to change. If v.Grants is empty, Ensure removes the export.
	//
	// Ensure returns fault.Unavailable if a kernel module, the server or the device is missing.
	// It returns fault.Precondition if the path or target name is used by an export that this
	// driver does not manage.
	Ensure(ctx context.Context, v Volume) error
	// Remove removes the volume's export, including the leftovers of an interrupted Ensure or
	// Remove. A missing export is not an error.
	Remove(ctx context.Context, uuid string) error
	// List returns the status of all exports of this driver instance.
	List(ctx context.Context) ([]Status, error)
	// Status returns the status of one volume's export, or false if no part of it exists. Its
	// cost does not grow with the number of volumes.
	Status(ctx context.Context, uuid string) (Status, bool, error)
	// Ready returns an error if the host cannot serve this protocol.
	Ready(ctx context.Context) error
}

// Mount describes how a node will mount a volume.
type Mount struct {
	// Source is the filesystem's mount point on the storage host.
	Source string
	// Server is the address that the node connects to, and Addresses are the node's own.
	Server    netip.Addr
	Addresses []netip.Addr
	// Options are the user's mount options, one in each item.
	Options []string
}

// Sharer is an Exporter whose nodes mount a path.
type Sharer interface {
	// Share returns the path that the node must mount. It changes nothing. If a setting of the
	// server would make the mount fail, the error is fault.Precondition and names the setting.
	Share(ctx context.Context, m Mount) (string, error)
}

// SortedGrants returns the grants ordered by node name.
func (v Volume) SortedGrants() []Grant {
	g := slices.Clone(v.Grants)
	slices.SortFunc(g, func(a, b Grant) int {
		if a.Node < b.Node {
			return -1
		}
		if a.Node > b.Node {
			return 1
		}
		return 0
	})
	return g
}
