//go:build vm

// Package router tests real hosts behind a router.
package router

import (
	"os"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
)

// routedHosts is two hosts with separate disks behind a router.
type routedHosts struct{ *lab.ReplicaCluster }

// routedPair is a failover pair behind a router.
type routedPair struct{ *lab.FailoverCluster }

// TestRouterWithTwoHosts sends all controller calls through a router on the node. The pool tank migrates between
// the hosts, and the pool second stays on the second host.
func TestRouterWithTwoHosts(t *testing.T) {
	c := &routedHosts{lab.NewReplicaCluster(t)}
	c.HasSecondPool = true
	c.PlayScenarios(func() {
		c.PrepareHosts("bin/tarn")
		c.Second.Sh("zfs create vault/second")
		lab.StartDaemon(c.First)
		lab.StartDaemon(c.Second)
		c.PrepareNode()
		c.ServeRouter(c.Node, c.First)
		c.First.Router, c.Second.Router = c.Node, c.Node
		c.StartNode(lab.FollowingNode)
	},
		lab.NewScenario("Sanity", c.sanity),
		lab.NewScenario("Trash", c.trash),
		lab.NewScenario("MigrationAndPromotion", func() {
			c.StartMultipath()
			c.UseCopiedVolumes()
			c.ThereAndBack(1)
			c.VerifyFilesystems()
			c.Promotion()
			c.WayBack()
		}),
	)
}

// TestRouterWithAPair migrates a pool from a single host to a failover pair, and then puts the pair behind a router.
// The single host is the node, which saves a fourth machine.
func TestRouterWithAPair(t *testing.T) {
	c := &routedPair{lab.NewFailoverCluster(t, lab.DisksPerHost)}
	c.Node.Flags = append(c.Node.Flags, "--disk", c.DiskFile(c.Node, 0)+":2G")
	c.WriteRoot(c.Node, "corosync.service pacemaker.service drbd.service")
	c.PlayScenarios(func() {
		c.Install()
		c.migrateFromNode()
		c.joinRouter()
	},
		lab.NewScenario("PowerLoss", func() { c.PowerLoss() }),
		lab.NewScenario("PlannedMove", func() { c.PlannedMove(); c.CallsWork() }),
		lab.NewScenario("Records", c.VerifyRecords),
		lab.NewScenario("Problems", c.routerShowsTheWitness),
	)
}

// TestRouterWithTokens follows the page's steps for a pair in Kubernetes. A router on the node stands in for the chart.
func TestRouterWithTokens(t *testing.T) {
	c := &routedPair{lab.NewFailoverCluster(t, lab.DisksPerHost)}
	c.PlayScenarios(func() {
		c.Install()
		for _, line := range c.Lines("set-up", 2) {
			if strings.HasPrefix(line, "helm ") {
				c.Node.Write("/run/router.yaml", lab.RouterSettings, "httpAddress: 9815", c.HostList())
				line = "install -d -m 700 -o 65534 /run/router; " + lab.StartRouterUnit
			}
			c.Enter(c.Node, line)
		}
		c.Settle(c.First)
		c.InviteNodeToRouter()
		c.First.Router, c.Second.Router = c.Node, c.Node
		c.StartWriterProgram()
		c.CreateVolumes()
	},
		lab.NewScenario("PowerLoss", c.powerLossWithoutCA),
		lab.NewScenario("Records", c.VerifyRecords),
	)
}

func (c *routedPair) powerLossWithoutCA() {
	c.OnEach("test ! -e /var/lib/tarn/authority.json", c.First, c.Second)
	c.Node.Sh("systemctl kill --signal STOP router")
	c.HoldingLock(func() {
		c.Storage.Kill()
		c.TakesOver()
	})
	c.Rejoin(c.Standby)
	c.Node.Sh("systemctl kill --signal CONT router")
	c.CallsWork()
}

// routerShowsTheWitness also checks that neither host of a healthy pair has a problem.
func (c *routedPair) routerShowsTheWitness() {
	const get = "busybox wget -qO- http://127.0.0.1:9815/"
	c.Node.Sh("systemctl stop corosync-qnetd")
	c.Eventually(c.Node, get+`metrics | grep -c 'tarn_problems{reason="WitnessLost"' | grep -x 2`)
	c.Storage.Sh("{ tarn ha status --json || true; } | grep WitnessLost")
	c.Node.Sh("systemctl start corosync-qnetd")
	c.Eventually(c.Node, get+` | grep 'class="badge' | tee /dev/stderr | grep '>healthy<'`)
}

// migrateFromNode starts the writers on a pool of the node, adds the pair to the node's list of hosts, and migrates the pool there.
func (c *routedPair) migrateFromNode() {
	single := []string{"nodeName: node-1", lab.KMSSetting, "hosts:", "  - {name: " + c.Node.Name + ", address: " + lab.NodeAddress + ", pools: [{name: tank}]}"}
	c.Node.Write(lab.ConfigFile, single...)
	c.Node.Sh(lab.StartKMS + "modprobe zfs; zpool create -m /old tank /dev/disk/by-id/virtio-disk0; zfs create tank/csi; tarn init --yes")
	lab.WaitReady(c.T, c.Node, "")
	c.StartWriterProgram()
	for _, kind := range []string{"ext4", "nfs"} {
		c.Volumes = append(c.Volumes, c.Use(c.Node, "tank", kind, kind))
	}
	c.Identity = c.MountsAndDisks()
	_, pair, _ := strings.Cut(c.HostList(), "hosts:")
	c.Node.Write(lab.ConfigFile, append(single, pair)...)
	c.Node.Sh("systemctl enable --now corosync-qnetd; systemctl restart tarn")
	lab.WaitReady(c.T, c.Node, "")
	for _, g := range []*lab.Guest{c.First, c.Second} {
		g.Write(lab.ConfigFile, lab.HTTPSetting)
		c.Enter(c.Node, "tarn machines invite "+g.Name+" | ssh "+g.Name+" tarn join")
		c.Enter(g, "tarn ha setup")
	}
	c.Settle(c.First)
	c.T.Log(c.Node.Sh("tarn pool migrate tank --to " + c.Storage.Name + " 2>&1 | tee /dev/stderr"))
	c.Undisturbed()
	c.Storage.Sh("tarn pool forget tank")
}

func (c *routedPair) joinRouter() {
	c.ServeRouter(c.Node, c.Node)
	c.First.Router, c.Second.Router = c.Node, c.Node
	c.Volumes = append(c.Volumes, c.Use(c.Storage, "tank", "encrypted", "encrypted"))
	c.Identity = c.MountsAndDisks()
	c.Settle(c.First)
}

// sanity runs the program in ./sanity, which takes longer than lab.CommandTimeout.
func (c *routedHosts) sanity() {
	suites := c.Node.Machine().Command(c.T.Context(), "bin/sanity.test", "-test.v", "-test.timeout=2h")
	suites.Stdout, suites.Stderr = os.Stdout, os.Stderr
	if err := suites.Run(); err != nil {
		c.T.Fatal(err)
	}
	// The suites remove some disks while udev still probes them. Later scenarios must not count those read errors.
	c.Node.Sh("dmesg --clear")
	c.OnEach("! zfs list -H -o name -t all | grep -E '/(csi|second)/[^.]' >&2", c.First, c.Second)
}

// trash deletes a volume through the router, and restores it on its host.
func (c *routedHosts) trash() {
	v := lab.UsedVolume{Volume: &lab.Volume{On: c.Second, Name: "kept", ID: "second/kept"}, Capability: lab.Capability, Path: "/mnt/kept/target/log"}
	c.Second.Call("csi.v1.Controller/CreateVolume", `{"name":"kept","volume_capabilities":[`+lab.Capability+`],"parameters":{"pool":"second","protocol":"nfs","keepDeleted":"1d"}}`)
	c.Attach(v)
	c.Node.Sh(lab.Stamp(v, "kept"))
	c.Down(v.Volume)
	c.Remove(v.Volume)
	c.Refuses(c.Node, lab.InRouter+"volumes | grep kept")
	c.Second.Sh("tarn trash restore second/kept")
	c.Node.Sh(lab.InRouter + "volumes | grep second/kept")
	c.Attach(v)
	c.WantStamp(v, "kept")
	c.Detach(v)
}
