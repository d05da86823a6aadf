//go:build vm

package move

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
)

// TestMoveBetweenVersions upgrades one machine at a time from 0.6.0, and moves the pool between the steps. No mount may change.
func TestMoveBetweenVersions(t *testing.T) {
	c := lab.ClusterOf(lab.NewTrio(t))
	for _, g := range c.Guests() {
		g.Flags = append(g.Flags, "--coarse-time", "--cpus", "1")
	}
	upgrade := func(g *lab.Guest) {
		lab.StopDaemon(g, "TERM")
		lab.StartDaemon(g)
	}
	move := func(tarn string) {
		c.Storage.Sh(tarn + " pool drain tank; zpool export tank")
		c.TakeOver("")
		c.Undisturbed()
	}
	c.PlayScenarios(func() {
		c.BootAll(c.Guests()...)
		c.PrepareFirstHost()
		c.Storage.Sh("zpool destroy left; sed -i -E '/left|right/d' " + lab.ConfigFile)
		lab.PrepareHost(c.Standby)
		c.Standby.Sh("blockdev --rereadpt /dev/vda; sed -i -E '/left|right/d' " + lab.ConfigFile)
		c.Enlist(lab.ReleasedTarn, c.Node)
		lab.StartProgram(c.Storage, lab.ReleasedTarn)
		lab.StartProgram(c.Standby, lab.ReleasedTarn)
		c.PrepareNode()
		lab.StartProgram(c.Node, lab.ReleasedTarn, strings.Fields(lab.FollowingNode)...)
		lab.WaitReady(t, c.Storage, "")
		c.Volumes = []lab.UsedVolume{c.Use(c.Storage, "tank", "nfs", "nfs"), c.Use(c.Storage, "tank", "block", "block")}
		c.Identity = c.MountsAndDisks()
	},
		lab.NewScenario("OneHost", func() {
			upgrade(c.Storage)
			c.RestartNode(lab.FollowingNode)
			lab.WaitReady(c.T, c.Storage, "")
			c.AwaitGap(true)
			c.UseMore("mixed", false)
		}),
		lab.NewScenario("ToTheOlderHost", func() {
			move("bin/tarn")
			c.RepeatCalls()
		}),
		lab.NewScenario("ToTheNewerHost", func() {
			move(lab.ReleasedTarn)
			c.RepeatCalls()
		}),
		lab.NewScenario("BothHosts", func() {
			upgrade(c.Standby)
			c.AwaitGap(false)
			c.UseMore("numbered", true)
			move("bin/tarn")
			c.RepeatCalls()
		}),
		lab.NewScenario("Records", c.VerifyAndRemove),
	)
}
