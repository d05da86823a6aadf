//go:build guest

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

func (l *testVolume) tryExpand(bytes int64) error {
	_, err := controllerV1().ControllerExpandVolume(deadline(l.t), &csi.ControllerExpandVolumeRequest{VolumeId: l.id, CapacityRange: &csi.CapacityRange{RequiredBytes: bytes}})
	return err
}

func TestAnExpansionUnderAQuotaTakesEffectOrFails(t *testing.T) {
	const mib = 1 << 20
	old := host.Pool.Name + "/limited"
	realhost.Sh(t, "zfs", "create", "-u", "-o", "quota=4M", "-o", "compression=off", old)
	tarn(t, "adopt", old, "--protocol", "nfs")
	v := newTestVolume(t, kinds[0], "limited", "p/limited", map[string]string{"protocol": "nfs"}).temporary()
	v.expandTo(16 * mib)
	v.publish()
	file := filepath.Join(strings.TrimSpace(realhost.Sh(t, "zfs", "get", "-H", "-o", "value", "mountpoint", v.datasetName())), "data")
	realhost.Sh(t, "dd", "if=/dev/zero", "of="+file, "bs=1M", "count=10", "conv=fsync", "status=none")

	// An adoption by version 0.5.0 has kept the quota.
	realhost.Sh(t, "zfs", "set", "quota=24M", v.datasetName())
	wantFailure(t, v.tryExpand(32*mib), "OutOfRange", "zfs set quota=none")
	realhost.Sh(t, "zfs", "snapshot", v.datasetName()+"@held")
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	realhost.Sh(t, "zpool", "sync", host.Pool.Name)
	wantFailure(t, v.tryExpand(20*mib), "counts snapshots")
	realhost.Sh(t, "zfs", "destroy", v.datasetName()+"@held")
	v.expandTo(20 * mib)
	realhost.Sh(t, "zfs", "set", "quota=none", v.datasetName())

	disk := create(t, kinds[3], "limited-disk").temporary()
	realhost.Sh(t, "zfs", "set", "quota=1G", host.Pool.Name)
	defer realhost.Sh(t, "zfs", "set", "quota=none", host.Pool.Name)
	for _, v := range []*testVolume{v, disk} {
		wantFailure(t, v.tryExpand(2048*mib), "dataset "+host.Pool.Name+" has a quota")
		v.expandTo(128 * mib)
	}
}
