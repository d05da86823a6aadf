//go:build vm

package failover

import (
	"path/filepath"
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
)

// TestFailoverWithTwoVersions upgrades a pair from 0.6.0, one host at a time, and cuts the active host's power between the steps.
func TestFailoverWithTwoVersions(t *testing.T) {
	c := &cluster{lab.NewFailoverCluster(t, 0)}
	c.Installer = lab.InstallReleasedTarn
	for _, host := range []*lab.Guest{c.First, c.Second} {
		host.Flags = append(host.Flags, "--shared-disk", filepath.Join(c.Dir, "pool.img")+":2G")
	}
	powerLoss := func() {
		c.HoldingLock(func() {
			c.Storage.Kill()
			c.TakesOver()
		})
		c.RepeatCalls()
		c.Rejoin(c.Standby)
	}
	upgrade := func(g *lab.Guest) {
		c.UpgradePackage(g)
		g.Sh("sync --file-system /usr")
		c.Settle(g)
	}
	c.PlayScenarios(func() {
		c.Install()
		c.First.Sh("tarn key --create; zpool create -o multihost=on tank /dev/disk/by-id/virtio-disk0; zfs create tank/csi; zpool export tank")
		c.Second.Sh("blockdev --rereadpt /dev/disk/by-id/virtio-disk0")
		c.SetUp()
		c.InviteNode(c.Second)
		c.Volumes = []lab.UsedVolume{c.Use(c.Storage, "tank", "nfs", "nfs"), c.Use(c.Storage, "tank", "block", "block")}
		c.Identity = c.MountsAndDisks()
	},
		lab.NewScenario("OneHost", func() {
			active := c.Storage
			c.Node.Sh(lab.InstallPackage)
			if upgrade(active); c.Storage != active {
				c.T.Fatal("the upgrade has moved the pool")
			}
			c.AwaitGap(true)
			c.UseMore("mixed", false)
		}),
		lab.NewScenario("ToTheOlderHost", powerLoss),
		lab.NewScenario("ToTheNewerHost", powerLoss),
		lab.NewScenario("BothHosts", func() {
			upgrade(c.Standby)
			c.AwaitGap(false)
			c.UseMore("numbered", true)
			powerLoss()
		}),
		lab.NewScenario("Records", c.VerifyRecords),
	)
}
