// Package attach defines how a node connects to and disconnects from a published volume.
// Mounting is left to the caller. Each protocol implements [Attacher] in a folder of its own.
package attach

import (
	"cmp"
	"context"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Target describes where a node finds a published volume. The values come from the CSI
// publish context. They must not include credentials, because the node saves the Target to
// disk when it stages the volume.
type Target struct {
	// Server and Share identify an NFS export.
	Server string `json:"server,omitempty"`
	Share  string `json:"share,omitempty"`
	// Portals and Serial identify a disk of any protocol. iSCSI adds IQN and LUN. A portal is HOST
	// or HOST:PORT. An IPv6 address needs brackets only if a port follows. Serial is the volume's
	// UUID, which the disk must report as its serial number.
	IQN     string   `json:"iqn,omitempty"`
	Portals []string `json:"portals,omitempty"`
	LUN     int      `json:"lun,omitempty"`
	Serial  string   `json:"serial,omitempty"`
	// NQN is the name of an NVMe subsystem.
	NQN string `json:"nqn,omitempty"`
	// Multipath is true if the node connects to all portals at once. Otherwise it uses the first that responds.
	Multipath bool `json:"multipath,omitempty"`
	// ReadOnly is true if the Attacher must write-protect the disk, because the protocol does not.
	ReadOnly bool `json:"readOnly,omitempty"`
	// Initiator is the IQN or NQN that this node uses to log in.
	Initiator string `json:"initiator,omitempty"`
	// Publication identifies the publication that admits this node. It is part of Initiator and of NQN.
	Publication volume.PublicationID `json:"publication,omitempty"`
	// Pool is set if the volume follows its pool to other hosts. The Attacher reaches such a
	// volume through a node-local address. Server and Portals are not updated when the pool
	// moves, so they show where the pool was when the volume was staged.
	Pool string `json:"pool,omitempty"`
	// Dataset and VolumeID are set if this node is the storage host, and uses the volume without a protocol. Share is
	// then the host's own mount point, and a filesystem has a Serial too.
	Dataset  string `json:"dataset,omitempty"`
	VolumeID string `json:"volumeID,omitempty"`
}

// IsLocal reports whether the node uses the volume without the network.
func (t Target) IsLocal() bool { return t.Dataset != "" }

// Key identifies the attachment of a disk on a node, whatever its addresses. It is the target's
// IQN or NQN, or the serial for other protocols. A filesystem has no attachment, so its key is "".
func (t Target) Key() string { return cmp.Or(t.IQN, t.NQN, t.Serial) }

// IsSameVolume reports whether two targets lead to the same disk or export, whatever their addresses and publications.
func (t Target) IsSameVolume(other Target) bool {
	isSameFilesystem := t.Share == other.Share && t.Dataset == other.Dataset
	isSameDisk := t.IQN == other.IQN && t.LUN == other.LUN && t.Serial == other.Serial
	return isSameFilesystem && isSameDisk
}

// WithPublicationOf returns the target with the identity that another target of the same volume has.
func (t Target) WithPublicationOf(other Target) Target {
	t.Publication, t.Initiator, t.NQN = other.Publication, other.Initiator, other.NQN
	return t
}

// Device is an attached volume.
type Device struct {
	// Path is the mount source: HOST:/share or the path of a block device.
	Path string
	// Major and Minor are the block device's number; zero for NFS.
	Major, Minor uint32
}

// Attacher attaches the volumes of one protocol. Calls for one volume are
// serialised by the caller.
type Attacher interface {
	// Parse returns the target in a publish context of this protocol, and the source of the node's
	// credentials. The target of a disk must have a valid UUID as its Serial.
	//
	// It returns fault.Invalid for a missing or malformed key, and fault.Precondition if the
	// context is not meant for this node.
	Parse(publishContext map[string]string) (Target, volume.CHAPMode, error)
	// Attach connects to the volume and returns the device to mount. It is idempotent and rolls
	// back its changes on failure.
	//
	// It returns fault.Unavailable if the server does not respond or the device does not appear
	// in time. It returns fault.Precondition if the server rejects this node or the disk is not
	// the published one.
	Attach(ctx context.Context, t Target, c *chap.Credentials) (Device, error)
	// Find returns the volume's device, or false if the volume is not attached.
	Find(ctx context.Context, t Target) (Device, bool, error)
	// Detach flushes the device and removes the device, its session and its saved login settings.
	// It then verifies that they are gone. The caller must unmount the volume first. Detach is
	// idempotent.
	Detach(ctx context.Context, t Target) error
	// Rescan refreshes the size of an attached volume, if the kernel caches it.
	//
	// It returns fault.Precondition if the volume is not attached, and fault.Unavailable if the
	// server does not respond.
	Rescan(ctx context.Context, t Target) error
	// Reachable returns fault.Unavailable if the kernel has lost contact with the volume's
	// server, and fault.Precondition if the volume is not attached. It does not contact the
	// server.
	Reachable(ctx context.Context, t Target) error
	// Ready returns an error if the node cannot attach volumes of this protocol.
	Ready(ctx context.Context) error
}
