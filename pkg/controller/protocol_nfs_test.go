package controller_test

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Classes of other drivers select NFS by its filesystem type.
func TestFilesystemTypeNFSSelectsNFS(t *testing.T) {
	request := func(fsType string) provision.CreateRequest {
		return withoutParameters("v", formattedAs(fsType, volume.SingleNodeWriter))
	}
	for name, r := range map[string]provision.CreateRequest{
		"parameter":               with(request(""), "fsType", "nfs"),
		"other spelling":          with(request(""), "fstype", " NFS4"),
		"capability":              request("nfs"),
		"both, as sidecars send":  with(request("nfs"), "fsType", "nfs"),
		"old sidecar":             with(request("ext4"), "fsType", "nfs"),
		"parameter of Kubernetes": with(request(""), "csi.storage.k8s.io/fstype", "nfs"),
	} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t)
			e.cfg.DefaultProtocol = volume.ISCSI
			e.start()
			if v := e.create(r); v.Context["protocol"] != "nfs" || v.Context["fsType"] != "" {
				t.Errorf("the context is %v", v.Context)
			}
			e.create(with(request(""), "protocol", "nfs")) // the stored form is the same
		})
	}
	for _, r := range []provision.CreateRequest{
		with(with(request(""), "fsType", "nfs"), "protocol", "iscsi"),
		with(request("nfs"), "protocol", "iscsi"),
		with(withoutParameters("v", asBlock(volume.SingleNodeWriter)), "fsType", "nfs"),
	} {
		_, err := newEnv(t).Create(t.Context(), r)
		wantKind(t, err, fault.Invalid, "needs protocol nfs")
	}
}

// Earlier versions ignored the parameter of Kubernetes, so such a volume can be a disk.
func TestFilesystemTypeNFSKeepsAnExistingDisk(t *testing.T) {
	e := newEnv(t)
	r := withoutParameters("v", mounted(volume.SingleNodeWriter))
	e.create(with(r, "protocol", "iscsi"))
	if v := e.create(with(r, "csi.storage.k8s.io/fstype", "nfs")); v.Context["protocol"] != "iscsi" {
		t.Errorf("the context is %v", v.Context)
	}
}
