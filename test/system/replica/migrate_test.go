//go:build vm

// Package replica tests migrations, standbys and promotions between hosts with separate disks.
package replica

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

// migrations adds the scenarios of TestMigrate to the machines.
type migrations struct{ *lab.ReplicaCluster }

// TestMigrate copies a pool between two hosts while a node writes. TARN_MOVES is the number of migrations there and back.
func TestMigrate(t *testing.T) {
	c, trips := &migrations{lab.NewReplicaCluster(t)}, lab.NumberFrom(t, "TARN_MOVES", "3")
	c.PlayScenarios(c.setUp,
		lab.NewScenario("Obstacles", c.obstacles),
		lab.NewScenario("ThereAndBack", func() { c.ThereAndBack(trips) }),
		lab.NewScenario("Interruptions", c.interruptions),
		lab.NewScenario("Records", c.VerifyFilesystems),
		lab.NewScenario("Promotion", func() { c.Promotion(); c.WayBack() }),
		lab.NewScenario("Throughput", c.throughput),
	)
}

// setUp lets the released version create and stage the volumes, and then upgrades all machines.
func (c *migrations) setUp() {
	c.PrepareHosts(lab.ReleasedTarn)
	flags := lab.FollowingNode
	if lab.DiskProtocol == "nvme" {
		flags += " --protocols " + realdaemon.AllProtocols
	}
	lab.StartProgram(c.First, lab.ReleasedTarn)
	lab.StartDaemon(c.Second)
	c.PrepareNode()
	c.StartMultipath()
	lab.StartProgram(c.Node, lab.ReleasedTarn, strings.Fields(flags)...)
	lab.WaitReady(c.T, c.First, "")
	c.UseCopiedVolumes()
	c.Restart(c.First)
	c.RestartNode(lab.FollowingNode)
	lab.WaitReady(c.T, c.First, "")
}

func (c *migrations) obstacles() {
	c.RestartNode(lab.DirectNode)
	direct := c.Use(c.Storage, "tank", "direct", "nfs")
	c.Node.Write("/run/one-host.yaml", c.HostList()[:strings.LastIndex(c.HostList(), "\n")])
	c.RestartNode(lab.DirectNode + " --config /run/one-host.yaml")
	c.Storage.Sh("zfs create tank/csi/foreign")
	c.Refuses(c.Storage, c.Migration()+" --dry-run", "tank/direct", "do not know the target: node-1", "tank/csi/foreign")
	c.Storage.Sh("zfs destroy tank/csi/foreign")
	c.Finish(direct)
	c.RestartNode(lab.FollowingNode)
	c.Undisturbed()
}

// interruptAt starts a migration, and runs a script on its host as soon as it has printed a text.
func (c *migrations) interruptAt(text, script string) {
	c.T.Helper()
	c.Storage.Sh(fmt.Sprintf(": >/run/migration; setsid %s >>/run/migration 2>&1 </dev/null & pid=$!; grep -q -m 1 %s <(tail -f -s 0.1 --pid $pid /run/migration 2>&1) || { cat /run/migration >&2; exit 1; }; %s",
		c.Migration(), lab.Quote(text), script))
}

// interruptions ends one migration in three ways. The tests of pkg/protect/replica cut the power at each command.
func (c *migrations) interruptions() {
	c.interruptAt("removing the exports", "kill -TERM $pid")
	c.Undisturbed()
	c.interruptAt("removing the exports", "kill -KILL $(</run/tarn.pid)")
	lab.StartDaemon(c.Storage)
	// The target cannot be reached, so the old host loses power while no copy is active.
	c.Storage.Sh(lab.CutReplication + "; nft flush table inet cut") // loading the modules would take too long later
	c.interruptAt("final round", lab.CutReplication)
	c.Eventually(c.Storage, "grep 'this copy is demoted' /run/migration")
	c.Storage.Kill()
	c.BootAgain(c.Storage)
	lab.StartDaemon(c.Storage)
	c.Refuses(c.Standby, "tarn pool promote tank --yes", "is handing pool tank over")
	c.Eventually(c.Storage, "tarn pool status | grep 'the handover is not confirmed'")
	c.Migrate()
}
