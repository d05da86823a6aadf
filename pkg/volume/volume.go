package volume

import (
	"time"
)

// Volume describes a volume.
type Volume struct {
	ID            string
	CapacityBytes int64
	// Context is the immutable CSI volume context.
	Context map[string]string
	// Source is the snapshot or volume that provided the initial data, if any.
	Source Source
	// Nodes contains the sorted IDs of the nodes to which the volume is published.
	Nodes []string
}

// Source names the snapshot or volume from which a volume is created. The zero value means
// an empty volume.
type Source struct{ SnapshotID, VolumeID string }

func (s Source) String() string {
	switch {
	case s.SnapshotID != "":
		return "snapshot " + Printable(s.SnapshotID)
	case s.VolumeID != "":
		return "volume " + Printable(s.VolumeID)
	}
	return "empty"
}

// Snapshot describes a snapshot.
type Snapshot struct {
	ID, VolumeID string
	// SizeBytes is the size that was requested for the source volume. Requesting this size is
	// enough to restore the snapshot.
	SizeBytes int64
	// Created is the snapshot's creation time according to this host's clock. It never changes.
	Created time.Time
	// GroupID is the ID of the snapshot's group, or "".
	GroupID string
}

// Group describes a group snapshot.
type Group struct {
	ID      string
	Created time.Time
	// Snapshots are the members, sorted by ID.
	Snapshots []Snapshot
}
