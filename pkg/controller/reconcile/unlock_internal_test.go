package reconcile

import (
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
)

func TestReturningKMSWakesTheReconcileOnce(t *testing.T) {
	client := fakekms.Start(t).Client(t, "a", time.Minute) // unhealthy until its first status
	rc := &Reconciler{pools: &pool.Set{}, cfg: Config{KMS: kms.Clients{client}}, heartbeat: op.NewHeartbeat("test", time.Minute)}
	(&unlockPass{rc: rc, client: client}).recordOutage(t.Context())
	if rc.hasKMSReturned() {
		t.Error("the KMS returned before it answered")
	}
	if _, err := client.Refresh(t.Context()); err != nil {
		t.Fatal(err)
	}
	if woken, _ := rc.waitForChange(t.Context(), time.Minute, ""); !woken || rc.hasKMSReturned() {
		t.Errorf("woken: %t, want exactly once", woken)
	}
}
