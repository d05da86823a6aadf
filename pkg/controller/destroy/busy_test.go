package destroy_test

import (
	"testing"
	"testing/synctest"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// The filesystem is unmounted here, but busy in another mount namespace.
func TestAdviceForABusyVolumeFitsItsType(t *testing.T) {
	advice := map[string]string{
		"nfs":   "`grep -lsF ' zfs " + rig.Parent + "/v ' /proc/*/mountinfo`",
		"iscsi": "`fuser -v '/dev/zvol/" + rig.Parent + "/v'`",
	}
	for protocol, want := range advice {
		synctest.Test(t, func(t *testing.T) {
			e := rig.New(t)
			v := e.MustCreate(rig.Request("v", protocol))
			dir, isMounted, err := e.Pool.MountedAt(t.Context(), rig.Parent+"/v")
			if rig.Must(t, err); isMounted {
				rig.Must(t, e.Pool.Unmount(t.Context(), dir))
			}
			end, err := e.Pool.HoldOpen(rig.Parent + "/v")
			rig.Must(t, err)
			defer end()
			rig.WantKind(t, e.Delete(t.Context(), v.ID), fault.Precondition, want)
		})
	}
}
