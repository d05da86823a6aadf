// Package export defines how a storage host exports volumes, independently of the protocol.
// The desired state comes from the volumes' ZFS properties. An Exporter applies it to the
// kernel and verifies the result, but stores no state itself.
package export

import (
	"context"
	"io"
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
	// Source is the filesystem's mount point (nfs) or the zvoldev.Link of the zvol (disks), which only
	// names the zvol.
	Source string
	// SizeBytes is the size that the device must have (disks).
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
	// Publication is part of the name with which the node connects. The name of any other publication is refused (disks).
	Publication volume.PublicationID
	// FilesystemID is the ID in the node's file handles, in the form of a UUID. Handles with any other ID are stale.
	// If it is empty, the server takes the ID from the filesystem (nfs).
	FilesystemID string
	// Addresses are the node's unicast IP addresses. Only NFS uses them.
	Addresses []netip.Addr
	// ReadOnly makes the server refuse every write of this node.
	ReadOnly bool
	// CHAP holds the credentials that the node must present. If it is nil, only the initiator
	// name is checked (disks).
	CHAP *chap.Credentials
}

// Status is the current state of a volume's export in the kernel.
type Status struct {
	// UUID identifies the volume.
	UUID string
	// Complete reports whether all parts of the export exist.
	Complete bool
	// Clients is the sorted list of initiators, nodes or addresses that have access.
	Clients []string
	// Source is the exported directory or device, or "" if it is unknown.
	Source string
	// ActualSource is empty unless the kernel serves another zvol than Source, or that zvol was renamed.
	ActualSource string
}

// Foreign is an export that this driver instance does not manage.
type Foreign struct {
	// Name is HOST:/PATH (nfs) or the target name (disks).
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

	// Contact returns the protocol's own keys of the publish context, which tell a node how to
	// reach v. It changes nothing, and ignores v.Grants. If a setting of the server would make
	// the node fail, the error is fault.Precondition and names the setting.
	Contact(ctx context.Context, v Volume, c Client) (map[string]string, error)
	// Admits reports whether the node of g is among the clients of an export.
	Admits(s Status, g Grant) bool
	// Name returns the name under which people find a volume's export on the host.
	Name(uuid string) string
	// ListForeign lists the exports that this driver instance does not manage.
	ListForeign(ctx context.Context) ([]Foreign, error)
	// Run does the protocol's background work until ctx ends. Without such work, it returns at once.
	Run(ctx context.Context)
}

// EarlyRestorer is an Exporter of disks that can restore exports while their pool is still being
// listed.
type EarlyRestorer interface {
	// WithoutReadBack returns an exporter whose Ensure does not verify what it has written.
	WithoutReadBack() Exporter
	// OpenDevices opens the devices in a directory, and returns them by path.
	OpenDevices(ctx context.Context, dir string) map[string]io.Closer
}

// Surveyor is an Exporter for which reading an export is expensive.
type Surveyor interface {
	// Survey is like List, but also returns an exporter that remembers the reading. If an export
	// was correct then, its Ensure checks only that the export still exists.
	Survey(ctx context.Context) ([]Status, Exporter, error)
}

// Resizer is an Exporter whose exports do not follow the size of their devices.
type Resizer interface {
	// Resize gives an existing export the size of v. It ignores v.Grants, and a missing export.
	Resize(ctx context.Context, v Volume) error
}

// Gate is an Exporter whose nodes give up their disk if they reach a server that lacks their export.
// They keep retrying at a closed portal, which rejects new connections. A portal stays closed when the
// process ends. If closing fails, Ensure adds no export to that portal until closing succeeds.
type Gate interface {
	// ClosePortals closes the portals of a pool.
	ClosePortals(ctx context.Context, portals []netip.AddrPort) error
	// CloseIdlePortals closes those portals that have no export, which affects no node.
	CloseIdlePortals(ctx context.Context, portals []netip.AddrPort) error
	// OpenPortals opens the portals of a pool. It is cheap if they are open.
	OpenPortals(ctx context.Context, portals []netip.AddrPort) error
}

// LockKeeper is an Exporter whose server keeps a node's locks after its access has ended.
type LockKeeper interface {
	// ReleaseEnded releases the locks that a node still has from an ended publication, as far as no other node or volume
	// loses any. Call it before the node gets the volume again. v.Grants has the other nodes.
	ReleaseEnded(ctx context.Context, v Volume, c Client) error
}

// Copier is an Exporter whose server copies files for a node, and finishes such a copy even without the export.
type Copier interface {
	// AwaitCopies waits for the copies that a node may have started on a volume. Call it after Ensure has removed the
	// node's access. It returns fault.Unavailable if they take long.
	AwaitCopies(ctx context.Context, v Volume, addresses []netip.Addr) error
}

// SessionLister is an Exporter that can list the connected nodes.
type SessionLister interface {
	// Sessions returns the clients that are logged in to a volume.
	Sessions(ctx context.Context, uuid string) ([]string, error)
}

// Client describes a node that is about to use a volume.
type Client struct {
	Node        volume.NodeID
	Publication volume.PublicationID
	// CHAP is the source of the node's credentials.
	CHAP volume.CHAPMode
	// MountOptions are the user's mount options, one in each item.
	MountOptions []string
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
