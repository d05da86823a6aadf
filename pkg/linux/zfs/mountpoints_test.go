package zfs

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

func TestMountsOfLocalPodsAreNoMountpoints(t *testing.T) {
	var table []mount.Info
	for _, dir := range []string{"/var/lib/kubelet/globalmount", "/var/stage/a", "/tank/csi/a", "/export/csi/a"} {
		table = append(table, mount.Info{FSType: "zfs", Root: "/", Source: "tank/csi/a", Target: dir})
	}
	if got := Mountpoints(table)["tank/csi/a"]; got != "/tank/csi/a" {
		t.Errorf("the mount point is %s", got)
	}
}
