package controller_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestRunNoticesALoadedKey(t *testing.T) {
	for _, locked := range []string{parent, parent + "/v"} {
		synctest.Test(t, func(t *testing.T) {
			e := newEnv(t, only(volume.NFS))
			e.publish(to(e.create(request("v", volume.NFS)), nodeA))
			must(t, e.Pool.UnmountByHand(parent+"/v"))
			must(t, e.Pool.UnmountByHand(parent))
			must(t, e.Pool.LockKey(locked))
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			go e.Run(ctx)
			wantMounted := func(want bool, after time.Duration) {
				time.Sleep(after) // on the clock of synctest
				if _, mounted, err := e.ZFS().MountedAt(ctx, parent+"/v"); err != nil || mounted != want {
					t.Errorf("key of %s: mounted is %t after %s: %v", locked, mounted, after, err)
				}
			}
			wantMounted(false, 10*time.Minute+5*time.Second)
			must(t, e.Pool.Encrypt(locked))
			wantMounted(true, 3*time.Second)
		})
	}
}
