package provision_test

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// Classes of other drivers select NFS by its filesystem type.
func TestFilesystemTypeNFSSelectsNFS(t *testing.T) {
	request := func(fsType string) provision.CreateRequest {
		return withoutParameters("v", formattedAs(fsType, volume.SingleNodeWriter))
	}
	for name, r := range map[string]provision.CreateRequest{
		"parameter":               rig.With(request(""), "fsType", "nfs"),
		"other spelling":          rig.With(request(""), "fstype", " NFS4"),
		"capability":              request("nfs"),
		"both, as sidecars send":  rig.With(request("nfs"), "fsType", "nfs"),
		"old sidecar":             rig.With(request("ext4"), "fsType", "nfs"),
		"parameter of Kubernetes": rig.With(request(""), "csi.storage.k8s.io/fstype", "nfs"),
	} {
		t.Run(name, func(t *testing.T) {
			e := rig.New(t)
			e.Config.DefaultProtocol = volume.ISCSI
			e.Start()
			if v := e.MustCreate(r); v.Context["protocol"] != "nfs" || v.Context["fsType"] != "" {
				t.Errorf("the context is %v", v.Context)
			}
			e.MustCreate(rig.With(request(""), "protocol", "nfs")) // the stored form is the same
		})
	}
	for _, r := range []provision.CreateRequest{
		rig.With(rig.With(request(""), "fsType", "nfs"), "protocol", "iscsi"),
		rig.With(request("nfs"), "protocol", "iscsi"),
		rig.With(withoutParameters("v", rig.AsBlock(volume.SingleNodeWriter)), "fsType", "nfs"),
	} {
		_, err := rig.New(t).Create(t.Context(), r)
		rig.WantKind(t, err, fault.Invalid, "needs protocol nfs")
	}
}

// Earlier versions ignored the parameter of Kubernetes, so such a volume can be a disk.
func TestFilesystemTypeNFSKeepsAnExistingDisk(t *testing.T) {
	e := rig.New(t)
	r := withoutParameters("v", rig.Mounted(volume.SingleNodeWriter))
	e.MustCreate(rig.With(r, "protocol", "iscsi"))
	if v := e.MustCreate(rig.With(r, "csi.storage.k8s.io/fstype", "nfs")); v.Context["protocol"] != "iscsi" {
		t.Errorf("the context is %v", v.Context)
	}
}
