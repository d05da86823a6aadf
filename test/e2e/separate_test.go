//go:build guest

package e2e

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	sanityv0 "github.com/tarn-csi/tarn/test/sanity/v0"
)

// startSeparate starts a controller and a node as two processes, with a pool and
// an instance name of their own.
func startSeparate(t *testing.T) (controller, node *realdaemon.Daemon) {
	t.Helper()
	pool := realdaemon.Pool{Name: "separate", Dir: must[string](t, "create a folder")(os.MkdirTemp("", "separate-"))}
	if err := pool.Up(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(pool.Down(context.Background()), realdaemon.RemoveDir(pool.Dir)); err != nil {
			t.Error(err)
		}
	})
	masterKey, nodeKey := filepath.Join(pool.Dir, "master.key"), filepath.Join(pool.Dir, "node.key")
	daemon := func(mode string, args ...string) *realdaemon.Daemon {
		return &realdaemon.Daemon{Dir: filepath.Join(pool.Dir, mode), Pool: "p=" + pool.Parent(),
			Args: append(args, "--mode", mode, "--instance", "separate")}
	}
	controller, node = daemon("controller", "--master-key-file", masterKey), daemon("node", "--node-key-file", nodeKey)
	master := must[chap.Key](t, "create the master key")(chap.CreateKey(masterKey))
	if err := os.WriteFile(nodeKey, []byte(chap.NodeKey(master, "node-1").Hex()), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, d := range []*realdaemon.Daemon{controller, node} {
		t.Cleanup(d.Kill)
		if err := errors.Join(d.Enable(diskProtocol), d.Start(t.Context())); err != nil {
			t.Fatalf("%v\n%s", err, d.Log())
		}
	}
	return controller, node
}

// The csi.v0 checks that involve both services pass with separate controller and
// node processes. The requests have no parameters, like those of csi-sanity 0.2.
func TestConformanceV0InSeparateProcesses(t *testing.T) {
	controller, node := startSeparate(t)
	for _, block := range []bool{false, true} {
		report := must[*sanityv0.Report](t, "run the suite")(sanityv0.Execute(t.Context(), sanityv0.Options{
			ControllerEndpoint: controller.Endpoint(), NodeEndpoint: node.Endpoint(),
			Block: block, VolumeSize: 64 << 20, Timeout: rpcTimeout, RetryFor: rpcTimeout,
			Only: regexp.MustCompile("^(identity/|lifecycle/data-survives-a-new|cleanup/)"),
		}, nil))
		if report.Stopped != "" {
			t.Errorf("stopped: %s", report.Stopped)
		}
		for _, r := range report.Results {
			r.RunSubtest(t, nil)
		}
	}
}
