package csi

import (
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func mode(m csi.VolumeCapability_AccessMode_Mode) *csi.VolumeCapability_AccessMode {
	return &csi.VolumeCapability_AccessMode{Mode: m}
}

func mounted(fsType string, flags ...string) *csi.VolumeCapability_Mount {
	return &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{FsType: fsType, MountFlags: flags}}
}

var (
	asBlock = &csi.VolumeCapability_Block{Block: &csi.VolumeCapability_BlockVolume{}}
	writer  = mode(csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER)
)

func TestCapability(t *testing.T) {
	full := strings.Repeat("f", 2048)
	for name, c := range map[string]struct {
		in   *csi.VolumeCapability
		want volume.Capability // zero: refused
		part string
	}{
		"block": {&csi.VolumeCapability{AccessType: asBlock, AccessMode: writer}, volume.Capability{Type: volume.Block, Mode: volume.SingleNodeWriter}, ""},
		"mount": {&csi.VolumeCapability{AccessType: mounted("xfs", "noatime", "ro"), AccessMode: writer},
			volume.Capability{Type: volume.Mount, Mode: volume.SingleNodeWriter, FSType: "xfs", MountFlags: []string{"noatime", "ro"}}, ""},
		"mount without more": {&csi.VolumeCapability{AccessType: &csi.VolumeCapability_Mount{}, AccessMode: writer}, volume.Capability{Type: volume.Mount, Mode: volume.SingleNodeWriter}, ""},
		"block without more": {&csi.VolumeCapability{AccessType: &csi.VolumeCapability_Block{}, AccessMode: writer}, volume.Capability{Type: volume.Block, Mode: volume.SingleNodeWriter}, ""},
		"a full list of flags": {&csi.VolumeCapability{AccessType: mounted("", full, full), AccessMode: writer},
			volume.Capability{Type: volume.Mount, Mode: volume.SingleNodeWriter, MountFlags: []string{full, full}}, ""},
		"nil":           {nil, volume.Capability{}, "missing"},
		"empty":         {&csi.VolumeCapability{}, volume.Capability{}, "access type"},
		"no type":       {&csi.VolumeCapability{AccessMode: writer}, volume.Capability{}, "access type"},
		"no mode":       {&csi.VolumeCapability{AccessType: asBlock}, volume.Capability{}, "access mode"},
		"unknown mode":  {&csi.VolumeCapability{AccessType: asBlock, AccessMode: mode(0)}, volume.Capability{}, "access mode"},
		"mode of later": {&csi.VolumeCapability{AccessType: asBlock, AccessMode: mode(8)}, volume.Capability{}, "(8)"},
		"negative mode": {&csi.VolumeCapability{AccessType: asBlock, AccessMode: mode(-1)}, volume.Capability{}, "(-1)"},
		"a mount group": {&csi.VolumeCapability{AccessType: &csi.VolumeCapability_Mount{
			Mount: &csi.VolumeCapability_MountVolume{VolumeMountGroup: "1000"}}, AccessMode: writer}, volume.Capability{}, "volume_mount_group"},
		"too many flags": {&csi.VolumeCapability{AccessType: mounted("", full, full, "f"), AccessMode: writer}, volume.Capability{}, "4097 bytes"},
	} {
		got, err := capability(c.in)
		if c.part == "" {
			if diff := cmp.Diff(c.want, got); err != nil || diff != "" {
				t.Errorf("%s: %v %s", name, err, diff)
			}
		} else if fault.Kind(err) != fault.Invalid || !strings.Contains(err.Error(), c.part) || strings.Contains(err.Error(), "fff") {
			t.Errorf("%s: got %v", name, err)
		}
		if _, listErr := Capabilities([]*csi.VolumeCapability{{AccessType: asBlock, AccessMode: writer}, c.in}); (listErr == nil) != (err == nil) {
			t.Errorf("%s, second in a list: %v", name, listErr)
		}
	}
	if _, err := Capabilities(nil); fault.Kind(err) != fault.Invalid {
		t.Errorf("no capability: %v", err)
	}
}

func TestEveryModeOfTheSpecificationIsRead(t *testing.T) {
	for number, name := range csi.VolumeCapability_AccessMode_Mode_name {
		if number == 0 {
			continue
		}
		got, err := capability(&csi.VolumeCapability{AccessType: asBlock, AccessMode: mode(csi.VolumeCapability_AccessMode_Mode(number))})
		if err != nil || got.Mode.String() != name {
			t.Errorf("%s becomes %s, %v", name, got.Mode, err)
		}
	}
}
