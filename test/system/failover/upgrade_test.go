//go:build vm

package failover

import (
	"fmt"
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
)

// joinDisks gives a new pair one DRBD resource for all disks, because the setup keeps the layout that it finds.
const joinDisks = "mkdir -p /etc/drbd.d; echo '# meta-disk' >/etc/drbd.d/tarn-tank.res\n"

// TestFailoverWithUpgrade upgrades a pair from 0.6.0 while a node writes. The pair starts with the layout and the
// certificates of the first version with failover, so it must first switch to the list of hosts.
func TestFailoverWithUpgrade(t *testing.T) {
	c := &cluster{lab.NewFailoverCluster(t, lab.DisksPerHost)}
	c.Installer = joinDisks + lab.InstallReleasedTarn
	c.PlayScenarios(c.setUpWithSharedCertificates,
		lab.NewScenario("Switch", c.switchToList),
		lab.NewScenario("Packages", func() {
			active := c.Storage
			c.HoldingLock(func() {
				c.Node.Sh(lab.InstallPackage)
				for _, g := range []*lab.Guest{c.Standby, active} {
					c.UpgradePackage(g)
					c.Settle(g)
				}
			})
			c.OnEach("drbdsetup show tank | grep 'volume 1'", c.First, c.Second)
			if c.Storage != active {
				c.T.Fatal("the upgrade has moved the pool")
			}
			c.AllAreHealthy()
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
		lab.NewScenario("PlannedMove", c.PlannedMove),
		lab.NewScenario("Records", c.VerifyRecords),
	)
}

// setUpWithSharedCertificates takes the steps of the manual of 0.6.0.
func (c *cluster) setUpWithSharedCertificates() {
	const host = "- {name: %s, address: %s, disks: [/dev/disk/by-id/virtio-disk0, /dev/disk/by-id/virtio-disk1]}"
	c.Install()
	c.Node.Sh("systemctl enable --now corosync-qnetd")
	c.First.Write("/etc/tarn/ha.yaml", c.Describe([]string{
		"pool: tank", "hosts:", fmt.Sprintf(host, c.First.Name, lab.StorageAddress), fmt.Sprintf(host, c.Second.Name, lab.SecondAddress), "witness: " + lab.NodeAddress,
	}))
	c.First.Sh("echo " + lab.Quote(lab.KMSSetting+"\n"+lab.HTTPSetting) + " >>" + lab.ConfigFile + "\n" + lab.StartKMS + "tarn ha setup --yes")
	c.Enter(c.First, "tar -C / -c etc/tarn/{ha.yaml,tarn.yaml,kms.keys} etc/corosync/authkey var/lib/tarn/{master.key,certs} | ssh "+c.Second.Name+" tar -C / -x")
	c.Second.Sh("systemctl enable --now tarn-kms; tarn ha setup --yes")
	c.Settle(c.Second)

	c.First.Sh("tarn key node-1 --output /mnt/setup/node.key; mkdir /mnt/setup/certs; cp -r /var/lib/tarn/certs/node /mnt/setup/certs; sync -f /mnt/setup")
	c.Node.Write(lab.ConfigFile, "mode: node", "nodeName: node-1", "portalHints: "+lab.HostsOfTank, "directory: {servers: "+lab.HostsOfTank+"}")
	c.Node.Sh("systemctl start iscsid; modprobe nfs; install -D -m 600 -t /var/lib/tarn /mnt/setup/node.key; cp -r /mnt/setup/certs /var/lib/tarn; systemctl enable --now tarn")
	c.StartWriterProgram()
	lab.WaitReady(c.T, c.Node, "")
	c.UseVolumes()
}

// switchToList replaces the shared certificates. The pool must stay, and the pair must keep its settings.
func (c *cluster) switchToList() {
	active, oldNode := c.Storage, c.WithSharedCertificate()
	c.HoldingLock(func() {
		c.RefusesUpgrade(c.Standby)
		c.First.Sh("echo " + lab.Quote(c.HostList()) + " >>" + lab.ConfigFile + "; systemctl restart tarn")
		c.Follow(c.First, "machines.md#invite-a-host", 0)
		c.Undisturbed()
		c.Follow(c.First, "machines.md#invite-a-node", 0)
		c.Node.Sh(oldNode)
		c.EventuallyRefuses(c.First, "tarn machines remove stolen --force --yes", "still open")
		c.First.Sh("echo 'sharedCertificates: false' >>" + lab.ConfigFile + "; systemctl restart tarn")
		c.Eventually(c.First, "tarn machines remove stolen --yes")
		c.Node.Sh("! " + oldNode)
	})
	if c.Settle(active); c.Storage != active {
		c.T.Error("the pool has moved")
	}
}
