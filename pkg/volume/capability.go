package volume

import (
	"fmt"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// AccessType selects between a mounted filesystem and a raw block device.
type AccessType int

// The access types. The zero value is invalid.
const (
	Mount AccessType = iota + 1
	Block
)

func (t AccessType) String() string {
	switch t {
	case Mount:
		return "mount"
	case Block:
		return "block"
	}
	return fmt.Sprintf("access type %d", int(t))
}

// AccessMode is a CSI access mode. Its values are the numbers from the CSI specification.
// csi.v0 defines the modes 1 to 5, and csi.v1 adds 6 and 7.
type AccessMode int

// The access modes. The zero value is UNKNOWN and never valid.
const (
	SingleNodeWriter       AccessMode = 1
	SingleNodeReaderOnly   AccessMode = 2
	MultiNodeReaderOnly    AccessMode = 3
	MultiNodeSingleWriter  AccessMode = 4
	MultiNodeMultiWriter   AccessMode = 5
	SingleNodeSingleWriter AccessMode = 6
	SingleNodeMultiWriter  AccessMode = 7
)

var modeNames = map[AccessMode]string{
	SingleNodeWriter:       "SINGLE_NODE_WRITER",
	SingleNodeReaderOnly:   "SINGLE_NODE_READER_ONLY",
	MultiNodeReaderOnly:    "MULTI_NODE_READER_ONLY",
	MultiNodeSingleWriter:  "MULTI_NODE_SINGLE_WRITER",
	MultiNodeMultiWriter:   "MULTI_NODE_MULTI_WRITER",
	SingleNodeSingleWriter: "SINGLE_NODE_SINGLE_WRITER",
	SingleNodeMultiWriter:  "SINGLE_NODE_MULTI_WRITER",
}

// Known reports whether m is a mode of the specification.
func (m AccessMode) Known() bool { return modeNames[m] != "" }

func (m AccessMode) String() string {
	if s := modeNames[m]; s != "" {
		return s
	}
	return fmt.Sprintf("access mode %d", int(m))
}

// ParseAccessMode parses the name of a known mode, as returned by String.
func ParseAccessMode(s string) (AccessMode, bool) {
	for m, name := range modeNames {
		if name == s {
			return m, true
		}
	}
	return 0, false
}

// MultiNode reports whether the mode lets several nodes have the volume at once.
func (m AccessMode) MultiNode() bool {
	return m == MultiNodeReaderOnly || m == MultiNodeSingleWriter || m == MultiNodeMultiWriter
}

// ReaderOnly reports whether the mode forbids every write.
func (m AccessMode) ReaderOnly() bool {
	return m == SingleNodeReaderOnly || m == MultiNodeReaderOnly
}

// Capability describes how a workload uses a volume.
type Capability struct {
	Type AccessType
	Mode AccessMode
	// FSType is the requested filesystem, or empty for the volume's default. It applies only to
	// Mount.
	FSType string
	// MountFlags are the mount options for Mount. They may contain secrets, so they are never
	// stored, compared or logged.
	MountFlags []string
}

// Check returns fault.Invalid if the access type or mode is missing or unknown.
func (c Capability) Check() error {
	switch {
	case c.Type != Mount && c.Type != Block:
		return fault.New(fault.Invalid, "the capability has no access type: set block or mount")
	case !c.Mode.Known():
		return fault.New(fault.Invalid, "the capability's access mode is unset or unknown (%d)", int(c.Mode))
	}
	return nil
}

func (c Capability) String() string {
	s := c.Type.String() + "/" + c.Mode.String()
	if c.FSType != "" {
		s += "/" + c.FSType
	}
	return s
}

// ParseCapability parses the output of Capability.String and reports whether it is valid.
func ParseCapability(s string) (Capability, bool) {
	kind, rest, _ := strings.Cut(s, "/")
	mode, fsType, _ := strings.Cut(rest, "/")
	c := Capability{FSType: fsType}
	switch kind {
	case Mount.String():
		c.Type = Mount
	case Block.String():
		c.Type = Block
	}
	var known bool
	c.Mode, known = ParseAccessMode(mode)
	return c, known && c.Type != 0 && c.String() == s
}
