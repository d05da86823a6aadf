//go:build vm

package failover

import (
	"os"
	"strings"

	"github.com/tarn-csi/tarn/test/lab"
)

// This file runs the maintenance procedures of docs/high-availability.md.

// largerDiskBytes is the size of a replacement disk.
const largerDiskBytes = 448 << 20

// rollingReboot upgrades the standby host as the page says, and reboots the active host without a warning.
func (c *cluster) rollingReboot() {
	c.HoldingLock(func() {
		host := c.Standby
		c.Follow(host, "upgrade-and-reboot", 0)
		c.awaitReset(host)
		host.Boot()
		c.Eventually(host, "crm_mon -1 | grep standby")
		c.Follow(host, "upgrade-and-reboot", 1)

		c.reboot(c.Storage)
		if c.Storage != host || strings.Contains(host.Sh("journalctl -q -b -u pacemaker"), "was terminated") {
			c.T.Error("a reboot must move the pool without fencing")
		}
	})
}

// changeSetting raises the timeout to its maximum, and reboots a host. The host must rejoin, although
// corosync's delay then exceeds systemd's default timeout for SBD.
func (c *cluster) changeSetting() {
	c.HoldingLock(func() {
		c.Follow(c.Standby, "change-a-setting", 0)
		c.First.Sh("sed -i 's/  timeout:.*/  timeout: 15s/' " + lab.ConfigFile + "; sync -f /etc; systemctl restart tarn")
		c.EventuallyRefuses(c.First, "tarn ha status", c.Second.Name+" does not follow the list")
		c.OnEach("systemctl stop corosync", c.First, c.Second)
		c.First.Sh("tarn ha setup --yes")
		c.Second.Sh("tarn ha setup --yes; crm_attribute --name stop-all-resources --delete")
		c.Settle(c.Second)
	})
	c.Eventually(c.Standby, "tarn check | grep 'SBD_WATCHDOG_TIMEOUT (45s), stonith-watchdog-timeout (1m30s)'")
	c.reboot(c.Standby)
}

// splitBrain forces the standby host's copy while the link is cut.
func (c *cluster) splitBrain() {
	c.HoldingLock(func() {
		c.cutLink()
		c.Standby.Sh(`crm_attribute --name maintenance-mode --update true
drbdadm primary --force all
for disk in /dev/drbd[01]; do dd if=/dev/zero of=$disk bs=256k count=2 oflag=direct; done
until drbdadm secondary all; do sleep 1; done
crm_attribute --name maintenance-mode --delete`)
		c.Storage.Sh("nft delete table inet cut")
		c.Eventually(c.Storage, "dmesg | grep 'Split-Brain detected' && ! tarn check")
		steps := c.Lines("recover-from-split-brain", 0)
		disconnect := "out=$(" + steps[0] + " 2>&1) || grep 'unknown connection' <<<$out; "
		c.Standby.Sh(disconnect + steps[1])
		c.Storage.Sh(disconnect + "drbdadm connect all")
		c.Settle(c.Storage)
	})
	// The zeros have replaced the pool's first labels, so the labels show whose writes were kept.
	c.Standby.Sh("for disk in /dev/vd[ab]; do dd if=$disk bs=256k count=1 iflag=direct status=none | grep -ac tank; done")
}

// emptyDisk replaces a disk of a stopped host with a larger one.
func (c *cluster) emptyDisk(g *lab.Guest, disk int) {
	path := c.DiskFile(g, disk)
	for _, size := range []int64{0, largerDiskBytes} {
		if err := os.Truncate(path, size); err != nil {
			c.T.Fatal(err)
		}
	}
}

// replaceDisks replaces the disks of the standby host, one at a time.
func (c *cluster) replaceDisks() {
	c.HoldingLock(func() {
		for disk := range lab.DisksPerHost {
			c.Standby.Sh(lab.StandIns + "reboot")
			c.awaitReset(c.Standby)
			c.emptyDisk(c.Standby, disk)
			c.Standby.Boot()
			c.Standby.Sh(lab.AwaitBoot)
			c.Follow(c.Standby, "replace-a-disk", 0)
		}
	})
}

// replaceHost destroys the first host with all its disks and the list. That host must be active.
func (c *cluster) replaceHost() {
	c.HoldingLock(func() {
		c.Storage.Kill()
		c.Storage, c.Standby = c.Standby, c.Storage
		c.Undisturbed()
		c.WriteRoot(c.Standby, lab.NotOnHosts)
		for disk := range lab.DisksPerHost {
			c.emptyDisk(c.Standby, disk)
		}
		c.Standby.Boot()
		c.Standby.Sh(lab.InstallTarn)
		c.Standby.Write(lab.ConfigFile, lab.HTTPSetting)
		c.Storage.Sh("awk '/^[a-z]/ { isList = /^hosts:/ } isList' /var/lib/tarn/shared.yaml | grep . >>" + lab.ConfigFile + "; sync " + lab.ConfigFile + "; systemctl restart tarn")
		roles := strings.NewReplacer(c.First.Name, c.Storage.Name, c.Second.Name, c.Standby.Name)
		for _, line := range c.Lines("replace-a-host", 0) {
			c.Enter(c.Storage, roles.Replace(line))
		}
	})
	c.Eventually(c.Standby, "[ $(tarn machines list | tee /dev/stderr | grep -c 'joined *holder') = 2 ]")
}

// growPool uses the room of the disks that replaceDisks and replaceHost have added.
func (c *cluster) growPool() {
	const size = "zpool list -Hpo size tank"
	before := c.Number(c.Storage.Sh(size))
	c.Follow(c.Storage, "grow-the-pool", 0)
	if after := c.Number(c.Storage.Sh(size)); after <= before {
		c.T.Errorf("the pool had %.0f bytes, and now has %.0f", before, after)
	}
	c.Settle(c.Storage)
	c.Undisturbed()
}

// staleCopy destroys the only current copy. The writers must have stopped.
func (c *cluster) staleCopy() {
	c.Storage.Sh("zfs create tank/replicated")
	c.Standby.Kill()
	c.Storage.Sh("zfs create tank/lost")
	c.Storage.Kill()
	c.Storage, c.Standby = c.Standby, c.Storage
	c.Storage.Boot()
	c.refusesAlone(c.Storage)
	c.Follow(c.Storage, "continue-with-a-stale-copy", 0)
	c.Eventually(c.Storage, "crm_mon -1r | grep 'tarn-pool.*Started'")
	if names := c.Storage.Sh("zfs list -Ho name"); !strings.Contains(names, "tank/replicated") || strings.Contains(names, "tank/lost") {
		c.T.Errorf("the pool is not the stale copy:\n%s", names)
	}
}

// undo expects that the active host then serves the volumes from its bare disks.
func (c *cluster) undo() {
	c.Follow(c.Storage, "undo-the-setup", 0)
	c.Storage.Sh("zpool import -d /dev/disk/by-id tank; zpool status -P tank | grep virtio-disk")
	for _, v := range c.Volumes {
		c.Eventually(c.Storage, "tarn volumes | grep -w "+lab.Quote(v.Name))
	}
	c.Eventually(c.Storage, "exportfs | grep /tank/")
}
