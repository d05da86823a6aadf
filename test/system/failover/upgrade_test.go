//go:build vm

package failover

import (
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
)

// joinDisks gives a new pair one DRBD resource for all disks, because the setup keeps the layout that it finds.
const joinDisks = "mkdir -p /etc/drbd.d; echo '# meta-disk' >/etc/drbd.d/tarn-tank.res\n"

// TestFailoverWithUpgrade upgrades a pair from 0.6.0 while a node writes. The pair has the layout and the
// certificates of the first version with failover.
func TestFailoverWithUpgrade(t *testing.T) {
	c := &cluster{lab.NewFailoverCluster(t, lab.DisksPerHost)}
	c.Installer = joinDisks + lab.InstallReleasedTarn
	c.PlayScenarios(func() {
		c.SetUpWithSharedCertificates()
		c.Node.Write(lab.ConfigFile, "mode: node", "nodeName: node-1", "portalHints: "+lab.HostsOfTank, "directory: {servers: "+lab.HostsOfTank+"}")
		c.Node.Sh("cp -r /mnt/setup/certs /var/lib/tarn; systemctl enable --now tarn")
		lab.WaitReady(t, c.Node, "")
		c.UseVolumes()
	},
		lab.NewScenario("Packages", func() {
			active := c.Storage
			c.HoldingLock(func() {
				for _, g := range []*lab.Guest{c.Standby, active} {
					c.UpgradePackage(g)
					c.Settle(g)
				}
			})
			c.OnEach("drbdsetup show tank | grep 'volume 1'", c.First, c.Second)
			if c.Storage != active {
				c.T.Fatal("the upgrade has moved the pool")
			}
		}),
		lab.NewScenario("Joined", func() { c.unitStops("stop pacemaker") }),
		lab.NewScenario("Split", func() {
			c.EventuallyRefuses(c.Storage, "tarn ha setup --split-disks --yes", "cannot split")
			c.HoldingLock(func() {
				c.Follow(c.First, "split-the-disks", 0)
				c.Follow(c.First, "split-the-disks", 1)
				c.Follow(c.Second, "split-the-disks", 1)
				c.Follow(c.First, "split-the-disks", 2)
			})
			c.OnEach("drbdsetup status tank-1; tarn check", c.First, c.Second)
		}),
		lab.NewScenario("Switch", c.switchToList),
		lab.NewScenario("Records", c.VerifyRecords),
	)
}

// switchToList replaces the shared certificates. The pool must stay, and the pair must keep its settings.
func (c *cluster) switchToList() {
	active, oldNode := c.Storage, c.WithSharedCertificate()
	c.HoldingLock(func() {
		c.Node.Sh(lab.InstallPackage)
		c.First.Sh("echo " + lab.Quote(c.HostList()) + " >>" + lab.ConfigFile + "; systemctl restart tarn")
		c.Follow(c.First, "machines.md#invite-a-host", 0)
		c.Undisturbed()
		c.Follow(c.First, "machines.md#invite-a-node", 0)
		c.Node.Sh(oldNode)
		c.EventuallyRefuses(c.First, "tarn machines remove stolen --force --yes", "still open")
		c.First.Sh("echo 'sharedCertificates: false' >>" + lab.ConfigFile + "; systemctl restart tarn")
		c.Eventually(c.First, "tarn machines remove stolen --yes")
		c.Node.Sh("! " + oldNode)
		c.OnEach("rm -r /var/lib/tarn/certs", c.Guests()...)
	})
	if c.Settle(active); c.Storage != active {
		c.T.Error("the pool has moved")
	}
	c.Node.Sh("echo 'isolation: {enabled: true}' >>" + lab.ConfigFile + "; systemctl restart tarn")
	c.AllAreHealthy()
	c.PlannedMove()
}
