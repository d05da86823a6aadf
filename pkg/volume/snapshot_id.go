package volume

import (
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// SnapshotID identifies a snapshot in CSI requests. It remains valid after the volume is
// deleted.
type SnapshotID struct {
	Volume    ID
	Component string
}

func (id SnapshotID) String() string { return id.Volume.String() + "@" + id.Component }

// ParseSnapshotID parses a snapshot ID. It returns fault.Invalid for an empty ID and
// fault.NotFound for a malformed ID.
func ParseSnapshotID(s string) (SnapshotID, error) {
	if s == "" {
		return SnapshotID{}, fault.New(fault.Invalid, "the snapshot ID is empty")
	}
	volume, component, _ := strings.Cut(s, "@")
	id, err := ParseID(volume)
	if err != nil || !ValidComponent(component) {
		return SnapshotID{}, fault.New(fault.NotFound, "snapshot %q does not exist: a snapshot ID must have the form POOL/VOLUME@NAME", Printable(s))
	}
	return SnapshotID{Volume: id, Component: component}, nil
}

// groupMark separates the pool from the name in a group snapshot ID. It contains two
// slashes, so a group ID cannot be mistaken for a volume ID, which has only one slash.
const groupMark = "/group/"

// GroupID identifies a group snapshot in CSI requests.
type GroupID struct {
	Pool      string
	Component string
}

func (id GroupID) String() string { return id.Pool + groupMark + id.Component }

// Member returns the ZFS snapshot name that all members of the group share. The name is
// derived from a string that contains a NUL byte. CSI names never contain NUL, so no
// snapshot outside the group can get the same name.
func (id GroupID) Member() string { return NameComponent("group\x00" + id.Component) }

// ParseGroupID parses a group snapshot ID. It returns fault.Invalid for an empty ID and
// fault.NotFound for a malformed ID.
func ParseGroupID(s string) (GroupID, error) {
	if s == "" {
		return GroupID{}, fault.New(fault.Invalid, "the group snapshot ID is empty")
	}
	pool, component, ok := strings.Cut(s, groupMark)
	if !ok || !ValidPool(pool) || !ValidComponent(component) {
		return GroupID{}, fault.New(fault.NotFound, "group snapshot %q does not exist: its ID must have the form POOL/group/NAME", Printable(s))
	}
	return GroupID{Pool: pool, Component: component}, nil
}

// ValidComponent reports whether s has the form that NameComponent returns.
func ValidComponent(s string) bool { return len(s) <= MaxComponent && componentPattern.MatchString(s) }
