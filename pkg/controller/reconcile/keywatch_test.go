package reconcile_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestRunNoticesALoadedKey(t *testing.T) {
	for _, locked := range []string{rig.Parent, rig.Parent + "/v"} {
		synctest.Test(t, func(t *testing.T) {
			e := rig.New(t, rig.Only(volume.NFS))
			e.MustPublish(rig.To(e.MustCreate(rig.Request("v", volume.NFS)), rig.NodeA))
			rig.Must(t, e.Pool.UnmountByHand(rig.Parent+"/v"))
			rig.Must(t, e.Pool.UnmountByHand(rig.Parent))
			rig.Must(t, e.Pool.LockKey(locked))
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			go e.Run(ctx)
			wantMounted := func(want bool, after time.Duration) {
				time.Sleep(after) // on the clock of synctest
				if _, mounted, err := e.ZFS().MountedAt(ctx, rig.Parent+"/v"); err != nil || mounted != want {
					t.Errorf("key of %s: mounted is %t after %s: %v", locked, mounted, after, err)
				}
			}
			wantMounted(false, 10*time.Minute+5*time.Second)
			rig.Must(t, e.Pool.Encrypt(locked))
			wantMounted(true, 3*time.Second)
		})
	}
}
