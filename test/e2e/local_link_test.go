//go:build guest

package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// udev is paused, so nothing repairs the links.
func TestLocalDiskNeedsNoLink(t *testing.T) {
	disk, raw := nearby(t, kinds[1]), nearby(t, kinds[3])
	disk.up()
	disk.writeSynced("disk")
	raw.up()
	raw.writeSynced("raw")
	realhost.Sh(t, "udevadm", "settle", "--timeout=60")
	realhost.ControlUdev(t, "--stop-exec-queue")
	defer realhost.ControlUdev(t, "--start-exec-queue")
	diskLink, rawLink := zvoldev.Link(disk.datasetName()), zvoldev.Link(raw.datasetName())
	realhost.Sh(t, "ln", "-sfr", must[string](t, "resolve")(filepath.EvalSymlinks(diskLink)), rawLink)
	if err := os.Remove(diskLink); err != nil {
		t.Fatal(err)
	}
	for v, text := range map[*testVolume]string{disk: "disk", raw: "raw"} {
		pod := v.startPod()
		wantFailure(t, v.tryUnpublish(v.node), pod.String())
		pod.stop()
		v.stopPod()
		if v.up(); !v.isLocal() {
			t.Fatalf("the pod has %+v", v.targetMount())
		}
		v.wantStart(text)
	}
}
