//go:build vm

package machines

import "testing"

// TestFailoverWithUpgrade sets a cluster up with Tarn 0.3.0, and follows the page on upgrades while a node
// writes. The standby's copy is damaged before, as a power loss could do in that version.
func TestFailoverWithUpgrade(t *testing.T) {
	c := describeCluster(t, disksPerHost)
	c.installer = installReleasedTarn
	follow := func(g *guest, section string, n int) { c.follow(g, "upgrade.md#"+section, n) }
	c.playScenarios(func() {
		c.setUpReleased()
		c.node.write(configFile, "mode: node", "nodeName: node-1", "portalHints: "+hostsOfTank, "directory: {servers: "+hostsOfTank+"}")
		c.node.sh("cp -r /mnt/setup/certs /var/lib/tarn; systemctl enable --now tarn")
		waitReady(t, c.node, "")
		c.useVolumes()
	}, []scenario{
		{"Packages", func() {
			active := c.storage
			c.damageStandby()
			c.holdingLock(func() {
				follow(c.standby, "turn-off-the-caches-and-verify", 0)
				c.standby.sh("tarn ha status 2>&1 | grep 'warning.*cannot report'")
				follow(active, "turn-off-the-caches-and-verify", 0)
				follow(active, "turn-off-the-caches-and-verify", 1)
				c.soon(active, "tarn ha status 2>&1 | grep 'has repaired a copy'")
				c.follow(active, "verify-the-copies", 0)
				c.soon(active, "tarn ha status &>/run/status; ! grep 'has repaired a copy' /run/status")
			})
			c.onEach("[ $(cat /sys/block/vd[ab]/cache_type | grep -c through) = 2 ]; drbdsetup show tank | grep 'max-buffers.*32768'", c.first, c.second)
			if c.storage != active {
				c.t.Fatal("the pool has moved before its verification")
			}
			c.readBothCopies()
		}},
		{"Joined", func() { c.unitStops("stop pacemaker") }},
		{"Split", func() {
			c.refuses(c.storage, "tarn ha setup --split-disks --yes", "cannot split")
			c.holdingLock(func() {
				follow(c.first, "split-the-disks", 0)
				follow(c.first, "split-the-disks", 1)
				follow(c.second, "split-the-disks", 1)
				follow(c.first, "split-the-disks", 2)
			})
			c.onEach("drbdsetup status tank-1; tarn check", c.first, c.second)
		}},
		{"Switch", c.switchToList},
		{"Records", c.verifyRecords},
	})
}

// switchToList replaces the shared certificates. The pool must stay, and the pair must keep its settings.
func (c *cluster) switchToList() {
	active, oldNode := c.storage, c.withSharedCertificate()
	c.holdingLock(func() {
		c.node.sh(installPackage)
		c.first.sh("echo " + quote(c.list()) + " >>" + configFile + "; systemctl restart tarn")
		c.follow(c.first, "machines.md#invite-a-host", 0)
		c.undisturbed()
		c.follow(c.first, "machines.md#invite-a-node", 0)
		c.node.sh(oldNode)
		c.refuses(c.first, "tarn machines remove stolen --force --yes", "still open")
		c.first.sh("echo 'sharedCertificates: false' >>" + configFile + "; systemctl restart tarn")
		c.eventually(c.first, "tarn machines remove stolen --yes")
		c.node.sh("! " + oldNode)
		c.onEach("rm -r /var/lib/tarn/certs", c.guests()...)
	})
	if c.settle(active); c.storage != active {
		c.t.Error("the pool has moved")
	}
	c.node.sh("echo 'isolation: {enabled: true}' >>" + configFile + "; systemctl restart tarn")
	c.allAreHealthy()
	c.plannedMove()
}
