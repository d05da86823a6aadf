package report

import (
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// Entry is one row of `tarn volumes`.
type Entry struct {
	ID      string `json:"id"`
	Dataset string `json:"dataset"`
	UUID    string `json:"uuid"`
	// ExportID differs from UUID after a promotion.
	ExportID string `json:"-"`
	// Owner is the volume's claim or pod, if the orchestrator provided it.
	Owner volume.Owner `json:"owner"`
	// Ephemeral is true if the volume is created and deleted with one pod.
	Ephemeral bool `json:"ephemeral"`
	// KMS and KeyID identify the KMS key that wraps the key of an encrypted volume.
	KMS   string `json:"kms,omitempty"`
	KeyID string `json:"keyID,omitempty"`
	// Locked is true if the volume has a wrapped key that is not loaded.
	Locked bool `json:"locked,omitempty"`

	Protocol string `json:"protocol"`
	// SizeBytes is the volume's size. UsedBytes includes its data, snapshots and reservation.
	// SnapshotBytes is the space that destroying all its snapshots would free.
	SizeBytes     int64 `json:"sizeBytes"`
	UsedBytes     int64 `json:"usedBytes"`
	SnapshotBytes int64 `json:"snapshotBytes"`
	// DataBytes is the live data, without the blocks that a linked clone shares with its origin.
	// ReservedBytes is the part of the reservation that holds no data.
	DataBytes     int64 `json:"dataBytes"`
	ReservedBytes int64 `json:"reservedBytes"`
	// Snapshots counts this driver's snapshots, and ForeignSnapshots counts all others.
	Snapshots        int `json:"snapshots"`
	ForeignSnapshots int `json:"foreignSnapshots"`
	// PublishedTo holds the node IDs of the stored publications.
	PublishedTo []string `json:"publishedTo"`
	// Export summarizes how the kernel's export matches the publications. Clients lists the
	// addresses (NFS) or initiator names (iSCSI) that the kernel admits.
	Export     string             `json:"export"`
	Clients    []string           `json:"clients"`
	Conditions []volume.Condition `json:"conditions"`
	Backup     Backup             `json:"backup,omitzero"`
	Access     Access             `json:"access,omitzero"`
	// MissingFiles names the files that the volume's restore has left out.
	MissingFiles string `json:"missingFiles,omitempty"`
	// WaitsFor is the ID of the volume that this one is to replace, or empty.
	WaitsFor string `json:"waitsFor,omitempty"`
	// Created is the time of the dataset, and Schedule the parameter snapshots. Only an inventory has them.
	Created  time.Time `json:"-"`
	Schedule string    `json:"-"`
}

// Access describes how nodes reach a volume with local access. It is zero for other and for unpublished volumes.
type Access struct {
	// Way is WayLocal or WayNetwork.
	Way    string `json:"way"`
	Reason string `json:"reason"`
}

// Values of Access.Way.
const (
	WayLocal   = "local"
	WayNetwork = "network"
)

// Nodes returns the node names without their addresses.
func (e Entry) Nodes() []string {
	var names []string
	for _, id := range e.PublishedTo {
		name, _, _ := strings.Cut(id, "@")
		names = append(names, name)
	}
	return names
}

// Values of Entry.Export.
const (
	// ExportNone means that the volume is neither published nor exported.
	ExportNone = "none"
	// ExportOpen means that the volume is exported to all its nodes.
	ExportOpen = "open"
	// ExportPartly means that the export is incomplete or lacks some nodes.
	ExportPartly = "partly"
	// ExportMissing means that the volume is published, but its nodes have no access.
	ExportMissing = "missing"
	// ExportStray means that the volume is exported but not published.
	ExportStray = "stray"
	// ExportUnknown means that the server is down or the properties are invalid.
	ExportUnknown = "unknown"
)

// Volume is the state of one volume after a reconcile.
type Volume struct {
	Entry
	// Sessions counts the nodes that are logged in.
	Sessions int
	// Trouble is the error from exporting the volume, or "".
	Trouble string
	// NeedsServer is false for a volume with local access that no node uses over the network.
	NeedsServer bool `json:"-"`
	// KeyRecord is the value of volume.PropKey, or "".
	KeyRecord string `json:"-"`
	// LocalSpace is nil unless a local pod can write to the volume's dataset.
	LocalSpace *Space `json:"-"`
	// UnsavedWrites is the time of a detach that could not save the mapped writes, or "".
	UnsavedWrites string `json:"-"`
}

// Space is the size of a filesystem, and the part of it that is still free in its pool.
type Space struct{ SizeBytes, AvailableBytes int64 }

// Published reports whether the volume is published to any node.
func (s Volume) Published() bool { return len(s.PublishedTo) > 0 }

// Exported reports whether the volume is published and exported to all its nodes.
func (s Volume) Exported() bool { return s.Published() && s.Export == ExportOpen }

// Health lists the abnormal conditions of a volume.
type Health struct {
	VolumeID   string
	Conditions []volume.Condition
}

// NodeAccess is what a storage host knows about one node's access to a volume.
type NodeAccess struct {
	IsPublished bool `json:"published"`
	// IsLocal is true if a pod on the host itself has the volume, whatever its node is called.
	IsLocal bool `json:"local"`
	// ShutsOut is true if the node's current mount stays locked out, even when the node gets the volume again later.
	ShutsOut bool `json:"shutsOut"`
}
