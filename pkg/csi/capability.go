package csi

import (
	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// maxMountFlags is the specification's limit for the total size of a capability's mount
// flags.
const maxMountFlags = 4 << 10

// capability converts and validates a CSI volume capability.
func capability(c *csi.VolumeCapability) (volume.Capability, error) {
	if c == nil {
		return volume.Capability{}, fault.New(fault.Invalid, "the volume capability is missing")
	}
	r := volume.Capability{Mode: volume.AccessMode(c.GetAccessMode().GetMode())}
	switch t := c.GetAccessType().(type) {
	case *csi.VolumeCapability_Block:
		r.Type = volume.Block
	case *csi.VolumeCapability_Mount:
		r.Type = volume.Mount
		r.FSType = input.Word(t.Mount.GetFsType())
		r.MountFlags = t.Mount.GetMountFlags()
		// Reject a mount group. The driver does not advertise VOLUME_MOUNT_GROUP, because none of
		// its filesystems has a mount option that sets the group of files.
		if t.Mount.GetVolumeMountGroup() != "" {
			return r, fault.New(fault.Invalid, "volume_mount_group is not supported: omit it and let the orchestrator set the group of the files")
		}
	}
	if err := r.Check(); err != nil {
		return r, err
	}
	n := 0
	for _, f := range r.MountFlags {
		n += len(f)
	}
	if n > maxMountFlags {
		return r, fault.New(fault.Invalid, "the mount flags are %d bytes long in total; the limit is %d bytes", n, maxMountFlags)
	}
	return r, nil
}

// Capabilities converts and validates the capabilities of a request, which must have at least one.
func Capabilities(list []*csi.VolumeCapability) ([]volume.Capability, error) {
	if len(list) == 0 {
		return nil, fault.New(fault.Invalid, "no volume capability is given")
	}
	r := make([]volume.Capability, len(list))
	for i, c := range list {
		var err error
		if r[i], err = capability(c); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// CapacityCapabilities converts the optional capabilities of a GetCapacity request. Before
// version 5.0, external-provisioner sends the access mode UNKNOWN to mean "any mode". This
// function replaces UNKNOWN with SINGLE_NODE_WRITER, which both NFS and iSCSI support.
func CapacityCapabilities(list []*csi.VolumeCapability) ([]volume.Capability, error) {
	r := make([]volume.Capability, len(list))
	for i, c := range list {
		if m := c.GetAccessMode(); m != nil && m.GetMode() == csi.VolumeCapability_AccessMode_UNKNOWN {
			c = &csi.VolumeCapability{
				AccessType: c.GetAccessType(),
				AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER},
			}
		}
		var err error
		if r[i], err = capability(c); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// required checks that mandatory request fields are set. The arguments alternate between a
// field's name and its value. The first empty value causes a fault.Invalid error.
func required(fields ...string) error {
	for i := 0; i+1 < len(fields); i += 2 {
		if fields[i+1] == "" {
			return fault.New(fault.Invalid, "%s is missing", fields[i])
		}
	}
	return nil
}
