package class

import (
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// CheckFSType returns fault.Invalid unless a node can put this filesystem on a disk.
func CheckFSType(fsType string) error {
	if volume.IsNFSFilesystem(fsType) {
		return fault.New(fault.Invalid, "filesystem type %q needs protocol nfs: for iscsi, use ext4, ext3 or xfs", fsType)
	}
	if !volume.IsDiskFilesystem(fsType) {
		return fault.New(fault.Invalid, "filesystem type %q is not supported: use ext4, ext3 or xfs", volume.Printable(fsType))
	}
	return nil
}

// CheckCapability returns an error if the protocol does not support the capability.
func CheckCapability(protocol string, c volume.Capability) error {
	if err := c.Check(); err != nil {
		return err
	}
	if volume.KindOf(protocol) == volume.Filesystem {
		if c.Type == volume.Block {
			return fault.New(fault.Invalid, "protocol %s cannot serve a block volume: use protocol %s", protocol, orList(volume.Disk))
		}
		if !volume.NFSAccepts(c.FSType) {
			return fault.New(fault.Invalid, "protocol %s cannot serve filesystem type %q: leave the type empty", protocol, volume.Printable(c.FSType))
		}
		return nil
	}
	if c.Type == volume.Mount {
		if c.FSType != "" {
			if err := CheckFSType(c.FSType); err != nil {
				return err
			}
		}
		if c.Mode == volume.MultiNodeMultiWriter || c.Mode == volume.MultiNodeSingleWriter {
			return fault.New(fault.Invalid, "protocol %s cannot serve a filesystem with access mode %s: concurrent mounts would corrupt the filesystem; use protocol %s or a block volume",
				protocol, c.Mode, orList(volume.Filesystem))
		}
		return nil
	}
	if c.Mode == volume.MultiNodeSingleWriter {
		return fault.New(fault.Invalid, "protocol %s does not support access mode %s: use MULTI_NODE_MULTI_WRITER or MULTI_NODE_READER_ONLY", protocol, c.Mode)
	}
	return nil
}

// CheckCapabilities calls CheckCapability for each element of caps, which must not be empty.
func CheckCapabilities(protocol string, caps []volume.Capability) error {
	if len(caps) == 0 {
		return fault.New(fault.Invalid, "no volume capability is given")
	}
	for _, c := range caps {
		if err := CheckCapability(protocol, c); err != nil {
			return err
		}
	}
	return nil
}

// CanonicalCaps returns capabilities in the form used for storage and comparison. The list
// is sorted, has no duplicates and omits mount flags, which may be sensitive.
func CanonicalCaps(p Params, caps []volume.Capability) []string {
	var list []string
	for _, c := range caps {
		if p.Kind() == volume.Filesystem {
			c.FSType = ""
		} else if c.Type == volume.Mount {
			c.FSType = p.FSTypeOf(c)
		}
		list = append(list, c.String())
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// SameCaps reports whether two results of CanonicalCaps are equivalent.
func SameCaps(a, b []string) bool { return slices.Equal(withCanonicalModes(a), withCanonicalModes(b)) }

func withCanonicalModes(caps []string) []string {
	list := slices.Clone(caps)
	for i, text := range list {
		if c, ok := volume.ParseCapability(text); ok {
			c.Mode = c.Mode.Canonical()
			list[i] = c.String()
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// MountOptionsOf returns the options with which a node mounts the volume, one in each item.
func (p Params) MountOptionsOf(c volume.Capability) []string {
	if len(c.MountFlags) > 0 {
		return input.MountOptions(c.MountFlags...)
	}
	return input.MountOptions(p.MountOptions)
}
