//go:build vm

package replica

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/lab"
)

const (
	nodeEndpoint = "unix:///run/node/csi.sock"
	localPage    = "local-access.md#"
)

// localPods is two hosts, of which the first also runs a node service.
type localPods struct {
	*lab.ReplicaCluster
	// volumes has a disk and a dataset.
	volumes []*lab.Volume
}

// TestLocalAccess runs scenarios that build on each other.
func TestLocalAccess(t *testing.T) {
	c := &localPods{ReplicaCluster: lab.NewReplicaCluster(t)}
	c.PlayScenarios(c.setUp,
		lab.NewScenario("Upgrade", c.upgrade),
		lab.NewScenario("UnmarkedSync", c.unmarkedSync),
		lab.NewScenario("Migration", c.migration),
		lab.NewScenario("Promotion", c.promotion),
	)
}

func (c *localPods) setUp() {
	c.NodeID = "node-1@" + lab.StorageAddress
	c.AdaptNames("shop/data", "tank/pvc-1", "storage-1", "node-1")
	c.BootAll(c.First, c.Second)
	c.StandbyHost = c.Second
	c.EquipHosts(lab.ReleasedTarn, nil)
	c.First.Sh("hack/vm/services start iscsi; mkdir /run/node")
	lab.StartDaemon(c.Second)
	lab.StartProgram(c.First, lab.ReleasedTarn)
	lab.WaitReady(c.T, c.First, "")
	c.volumes = []*lab.Volume{c.Create("pvc-1", "iscsi"), c.Create("pvc-2", "nfs")}
	c.Follow(c.First, localPage+"existing-volumes", 0)
	c.First.Sh("tarn protect --all --local-access")
	c.detach()
}

func (c *localPods) startNode(program string) {
	c.First.Sh("if [ -e /run/node/pid ]; then pid=$(</run/node/pid); kill $pid; tail --pid $pid -s 0.1 -f /dev/null; fi")
	c.First.Start("bash", "-c", `echo $$ >/run/node/pid; exec "$@"`, "-", program, "serve", "--mode=node", "--endpoint", nodeEndpoint,
		"--node-name=node-1", "--node-address", lab.StorageAddress, "--node-key-file=/mnt/setup/node.key")
	lab.WaitReady(c.T, c.First, nodeEndpoint)
}

// attach stages the volumes, and checks the sources of their mounts and the disk's value of sync.
func (c *localPods) attach(sources, sync string) {
	c.T.Helper()
	for _, v := range c.volumes {
		v.Info = lab.Field(c.T, c.Storage.Call("csi.v0.Controller/ControllerPublishVolume",
			fmt.Sprintf(`{"volume_id":%q,"node_id":%q,"volume_capability":%s}`, v.ID, c.NodeID, lab.Capability)), "publish_info")
		method, request := v.Stage()
		c.First.CallAt(nodeEndpoint, method, request)
		c.First.Sh(fmt.Sprintf("findmnt -rno SOURCE,TARGET | grep /mnt/%[1]s/staging | tee /dev/stderr | grep -E '%s' >/run/staged; ln -sfn $(cut -d ' ' -f 2 /run/staged) /mnt/%[1]s/data", v.Name, sources))
	}
	if got := c.Storage.Sh("zfs get -Ho value sync " + c.ZpoolOf(c.Storage) + "/csi/pvc-1"); got != sync {
		c.T.Fatalf("the disk has sync=%s, want %s", got, sync)
	}
}

const (
	overNetwork = "^/dev/(sd|disk)|:/"
	direct      = "^/dev/zd|^tank/"
)

func (c *localPods) unstage() {
	for _, v := range c.volumes {
		method, request := v.Unstage()
		c.First.CallAt(nodeEndpoint, method, request)
	}
}

func (c *localPods) detach() {
	for _, v := range c.volumes {
		c.Storage.Sh("tarn unpublish " + v.ID + " node-1")
	}
}

// visit is a pod that appends a line to each volume, and ends.
func (c *localPods) visit(sources, sync string) {
	c.T.Helper()
	c.attach(sources, sync)
	c.First.Sh("echo visit | tee -a /mnt/pvc-{1,2}/data/log")
	c.unstage()
	c.detach()
}

func (c *localPods) upgrade() {
	for _, program := range []string{lab.ReleasedTarn, "bin/tarn"} {
		c.startNode(program)
		c.visit(direct, "standard")
	}
	lab.StopDaemon(c.First, "TERM")
	lab.StartDaemon(c.First)
	lab.WaitReady(c.T, c.First, "")
	c.visit(direct, "standard")
}

func (c *localPods) unmarkedSync() {
	c.First.Sh("zfs set sync=always tank/csi/pvc-1; zfs inherit tarn:sync tank/csi/pvc-1")
	c.visit(direct, "always")
	c.Follow(c.First, localPage+"disks-and-sync", 0)
	c.attach(direct, "standard")
}

func (c *localPods) migration() {
	for _, v := range c.volumes {
		c.First.Start("bash", "-c", "cd /mnt/"+v.Name+"/data; touch started; exec tail -f log")
		c.Eventually(c.First, "ls /mnt/"+v.Name+"/data/started")
	}
	c.T.Log(c.First.Sh("tarn volumes; tarn describe tank/pvc-1; " + lab.ReleasedTarn + " volumes; ! tarn unpublish tank/pvc-1 node-1 2>&1"))
	c.Refuses(c.First, c.Migration(), "cannot follow", "tank/pvc-1 by tail (PID", "tank/pvc-2 by tail (PID")
}

func (c *localPods) promotion() {
	c.First.Sh("sync; tarn pool sync tank")
	c.First.Sh("ip route add blackhole " + lab.SecondAddress + "; echo diverged | tee -a /mnt/pvc-{1,2}/data/log")
	c.Second.Sh("tarn pool promote tank --yes")
	c.Eventually(c.Second, "tarn volumes >/run/volumes && ! grep node-1 /run/volumes")
	c.First.Sh("ip route del blackhole " + lab.SecondAddress)
	c.Eventually(c.First, "! pgrep -fx 'tail -f log' && ! findmnt -no SOURCE | grep -E '^/dev/zd|^tank/csi/'")
	for _, v := range c.volumes {
		method, request := v.Stage()
		c.Refuses(c.First, "touch /mnt/"+v.Name+"/data/lost", "Read-only")
		if _, err := c.First.TryCall(nodeEndpoint, time.Minute, method, request); err == nil {
			c.T.Fatalf("%s was staged from the old copy", v.ID)
		}
	}
	c.unstage()
	c.Storage = c.Second
	c.attach(overNetwork, "always")
	if got := c.First.Sh("cat /mnt/pvc-{1,2}/data/log") + "\n"; got != strings.Repeat("visit\n", 8) {
		c.T.Fatalf("the promoted volumes have %q", got)
	}
	c.unstage()
}
