package daemon

import (
	"context"
	"runtime"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/config"
)

func TestAStopDuringTheStartIsNoError(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // the newest goroutine runs first, so the stop precedes Serve
	dir := t.TempDir()
	c := config.Default()
	c.Mode, c.Protocols, c.NodeName, c.NodeAddresses = "node", []string{"nfs"}, "worker-1", []string{"192.0.2.21"}
	c.Endpoint, c.StateDir, c.RunDir = dir+"/s", dir+"/state", dir+"/run"
	c.Isolation.Enabled = false // the rules would stay on this machine
	ctx, stop := context.WithCancel(t.Context())
	stop()
	for range 20 {
		if err := Run(ctx, c, quiet.Logger()); err != nil {
			t.Fatal(err)
		}
	}
}
