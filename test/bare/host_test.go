//go:build guest

// Package bare tests the built daemon on a node without shell tools, which hack/vm/bare-node
// provides. The controller is an ordinary process.
package bare

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	sanityv0 "github.com/tarn-csi/tarn/test/sanity/v0"
)

const rpcTimeout = 3 * time.Minute

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// cluster is a pool with its controller.
type cluster struct {
	pool       realdaemon.Pool
	controller *realdaemon.Daemon
	// share is the only directory that a node shares with the test.
	share string
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	dir, err := os.MkdirTemp("", "bare-")
	must(t, err)
	c := &cluster{pool: realdaemon.Pool{Name: "bare", Dir: dir}, share: filepath.Join(dir, "node")}
	must(t, errors.Join(c.pool.Up(t.Context()), os.Mkdir(c.share, 0o755),
		unix.Mount("tmpfs", c.share, "tmpfs", 0, ""), unix.Mount("", c.share, "", unix.MS_SHARED, "")))
	before, err := realdaemon.State(c.pool, dir)
	must(t, err)
	t.Cleanup(func() {
		records, err := filepath.Glob(c.share + "/.var/lib/iscsi/nodes/*")
		if len(records) > 0 {
			t.Errorf("left behind: %v", records)
		}
		must(t, errors.Join(err, realdaemon.NothingLeft(c.pool, dir, before),
			unix.Unmount(c.share, unix.MNT_DETACH), c.pool.Down(context.Background()), realdaemon.RemoveDir(dir)))
	})
	realhost.Sh(t, "modprobe", "nfsv4") // Talos has it built in, and the empty root has no modprobe
	master, err := chap.CreateKey(dir + "/master.key")
	must(t, err)
	must(t, os.WriteFile(dir+"/node.key", []byte(chap.NodeKey(master, "node-1").Hex()), 0o600))
	c.controller = c.start(t, &realdaemon.Daemon{Dir: dir + "/controller", Args: []string{"--mode", "controller", "--master-key-file", dir + "/master.key"}})
	return c
}

func (c *cluster) start(t *testing.T, d *realdaemon.Daemon) *realdaemon.Daemon {
	t.Helper()
	d.Pool, d.Args = "p="+c.pool.Parent(), append(d.Args, "--instance", "bare", "--reconcile-interval", "12h")
	t.Cleanup(func() {
		d.Kill()
		if t.Failed() {
			t.Log(d.Log())
		}
	})
	must(t, d.Start(t.Context()))
	return d
}

// startNode starts a node whose root is "talos" or "empty".
func (c *cluster) startNode(t *testing.T, root string, args ...string) *realdaemon.Daemon {
	t.Helper()
	tree, err := realdaemon.Root()
	must(t, err)
	return c.start(t, &realdaemon.Daemon{
		Binary: tree + "/hack/vm/bare-node", Env: []string{"TARN_BARE_SHARE=" + c.share, "TARN_BARE_ROOT=" + root},
		Dir: filepath.Join(c.share, root), Args: slices.Concat(args, []string{"--mode", "node", "--node-key-file", c.pool.Dir + "/node.key"}),
	})
}

// kind is a volume configuration to test.
type kind struct {
	name, protocol, fsType string
	block                  bool
	sizeBytes              int64
}

var nfs = kind{name: "nfs", protocol: "nfs", sizeBytes: 64 << 20}

func (k kind) parameters() map[string]string {
	if k.fsType == "" {
		return map[string]string{"protocol": k.protocol}
	}
	return map[string]string{"protocol": k.protocol, "fsType": k.fsType}
}

// conform runs those checks of the csi.v0 suite whose names match.
func (c *cluster) conform(t *testing.T, node *realdaemon.Daemon, k kind, only string) {
	t.Helper()
	t.Run(k.name, func(t *testing.T) {
		report, err := sanityv0.Execute(t.Context(), sanityv0.Options{
			ControllerEndpoint: c.controller.Endpoint(), NodeEndpoint: node.Endpoint(), StagingDir: c.share, TargetDir: c.share,
			Parameters: k.parameters(), FSType: k.fsType, Block: k.block, VolumeSize: k.sizeBytes,
			RefusesOtherAccess: k == nfs, MultiNode: k.fsType == "", OtherNodeID: "node-2@127.0.0.2",
			Timeout: rpcTimeout, RetryFor: rpcTimeout, Only: regexp.MustCompile(only),
			Pause: func(ctx context.Context, _ string) error { // the mounts must outlive the node's namespaces
				node.Kill()
				return node.Start(ctx)
			},
		}, nil)
		must(t, err)
		if report.Stopped != "" || len(report.Results) == 0 {
			t.Errorf("%d checks ran: %s", len(report.Results), report.Stopped)
		}
		for _, r := range report.Results {
			r.RunSubtest(t, map[string]string{"supports volumes on several nodes": "a filesystem on one disk has one node"})
		}
	})
}
