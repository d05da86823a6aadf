//go:build vm

package failover

import (
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
)

// TestFailoverWithUpgrade sets a cluster up with Tarn 0.3.0, and follows the page on upgrades while a node
// writes. The standby's copy is damaged before, as a power loss could do in that version.
func TestFailoverWithUpgrade(t *testing.T) {
	c := &cluster{lab.NewFailoverCluster(t, lab.DisksPerHost)}
	c.Installer = lab.InstallReleasedTarn
	follow := func(g *lab.Guest, section string, n int) { c.Follow(g, "upgrade.md#"+section, n) }
	c.PlayScenarios(func() {
		c.SetUpWithSharedCertificates()
		c.Node.Write(lab.ConfigFile, "mode: node", "nodeName: node-1", "portalHints: "+lab.HostsOfTank, "directory: {servers: "+lab.HostsOfTank+"}")
		c.Node.Sh("cp -r /mnt/setup/certs /var/lib/tarn; systemctl enable --now tarn")
		lab.WaitReady(t, c.Node, "")
		c.UseVolumes()
	},
		lab.NewScenario("Packages", func() {
			active := c.Storage
			c.damageStandby()
			c.HoldingLock(func() {
				follow(c.Standby, "turn-off-the-caches-and-verify", 0)
				c.Standby.Sh("tarn ha status 2>&1 | grep 'warning.*cannot report'")
				follow(active, "turn-off-the-caches-and-verify", 0)
				follow(active, "protect-the-attached-disks", 0)
				follow(active, "turn-off-the-caches-and-verify", 1)
				c.Soon(active, "tarn ha status 2>&1 | grep 'has repaired a copy'")
				c.Follow(active, "verify-the-copies", 0)
				c.Soon(active, "tarn ha status &>/run/status; ! grep 'has repaired a copy' /run/status")
			})
			c.OnEach("[ $(cat /sys/block/vd[ab]/cache_type | grep -c through) = 2 ]; drbdsetup show tank | grep 'max-buffers.*32768'", c.First, c.Second)
			if c.Storage != active {
				c.T.Fatal("the pool has moved before its verification")
			}
			c.ReadBothCopies()
		}),
		lab.NewScenario("Joined", func() { c.unitStops("stop pacemaker") }),
		lab.NewScenario("Split", func() {
			c.EventuallyRefuses(c.Storage, "tarn ha setup --split-disks --yes", "cannot split")
			c.HoldingLock(func() {
				follow(c.First, "split-the-disks", 0)
				follow(c.First, "split-the-disks", 1)
				follow(c.Second, "split-the-disks", 1)
				follow(c.First, "split-the-disks", 2)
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
