package iscsi

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// offerWriteSame gives a device the kernel's default. A link makes the queue's limit follow the disk's setting.
func (w world) offerWriteSame(name string) {
	limit := "sys/block/" + name + "/queue/write_zeroes_max_bytes"
	w.set(limit, "33538048\n")
	w.link(w.path(limit), "sys/block/"+name+"/device/scsi_disk/1:0:0:1/max_write_same_blocks")
}

func TestWriteSameStaysBelowADeviceThatSendsIt(t *testing.T) {
	withTwoLinks(t, func(t *testing.T, l twoLinks) {
		l.wantAttach("dm-3", 2)
		l.offerWriteSame("dm-3")
		l.offerWriteSame("sdbb")
		l.dm(4, "vg-lv", "LVM-1", "dm-3")
		must(l.zeroByWrites(ctx, "dm-3"))
		if must(l.RestorePaths(ctx, l.target)); !l.usesWriteSame("sdbb") {
			t.Error("the path refuses a command of its map")
		}
	})
}

func TestRefusedReloadIsRepeatedAndReported(t *testing.T) {
	withTwoLinks(t, func(t *testing.T, l twoLinks) {
		l.wantAttach("dm-3", 2)
		l.offerWriteSame("dm-3")
		l.offerWriteSame("sdbb")
		l.set("multipathd.mode", "fail")
		l.deviceTimeout = 3 * firstInterval
		if err := l.zeroByWrites(ctx, "dm-3"); fault.Kind(err) != fault.Unavailable || len(l.calls("reload map dm-3")) < 2 {
			t.Errorf("%v after %q", err, l.calls("reload"))
		}
	})
}
