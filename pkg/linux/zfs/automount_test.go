package zfs

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

func TestOnlyAutomaticMountsOfSnapshotsMatch(t *testing.T) {
	for _, c := range []struct {
		source, target    string
		isNamed, isInside bool
	}{
		{"tank/a@s", "/tank/a/.zfs/snapshot/s", true, true},
		{"tank/a@s", "/tank/a/.zfs/snapshot/former-name", true, true},
		{"tank/a@s", "/srv/bind/.zfs/snapshot/s", true, false},
		{"tank/a@other", "/tank/a/.zfs/snapshot/other", false, true},
		{"tank/ab@s", "/tank/ab/.zfs/snapshot/s", false, false},
		{"tank/a@s", "/mnt/by-hand", false, false},
		{"tank/b", "/tank/a/.zfs/snapshot/s", false, false},
	} {
		m := mount.Info{FSType: "zfs", Source: c.source, Target: c.target}
		if isNamed, isInside := isAutomount(m) && ofSnapshots("tank/a@s")(m), isAutomount(m) && isBelow("/tank/a")(m); isNamed != c.isNamed || isInside != c.isInside {
			t.Errorf("%+v: got %t and %t", c, isNamed, isInside)
		}
	}
}
