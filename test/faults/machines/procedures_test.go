//go:build vm

package machines

import (
	"os"
	"strings"
)

// This file runs the maintenance procedures of failoverPage.

// largerDiskBytes is the size of a replacement disk.
const largerDiskBytes = 448 << 20

// rollingReboot upgrades the standby host as the page says, and reboots the active host without a warning.
func (c *cluster) rollingReboot() {
	c.holdingLock(func() {
		host := c.standby
		c.follow(host, "upgrade-and-reboot", 0)
		c.awaitReset(host)
		host.boot()
		c.eventually(host, "crm_mon -1 | grep standby")
		c.follow(host, "upgrade-and-reboot", 1)

		c.reboot(c.storage)
		if c.storage != host || strings.Contains(host.sh("journalctl -q -b -u pacemaker"), "was terminated") {
			c.t.Error("a reboot must move the pool without fencing")
		}
	})
}

// changeSetting raises the timeout to its maximum, and reboots a host. The host must rejoin, although
// corosync's delay then exceeds systemd's default timeout for SBD.
func (c *cluster) changeSetting() {
	c.holdingLock(func() {
		c.follow(c.standby, "change-a-setting", 0)
		c.first.sh("sed -i 's/  timeout:.*/  timeout: 15s/' " + configFile + "; sync -f /etc; systemctl restart tarn")
		c.refuses(c.first, "tarn ha status", c.second.name+" does not follow the list")
		c.onEach("systemctl stop corosync", c.first, c.second)
		c.first.sh("tarn ha setup --yes")
		c.second.sh("tarn ha setup --yes; crm_attribute --name stop-all-resources --delete")
		c.settle(c.second)
	})
	c.eventually(c.standby, "tarn check | grep 'SBD_WATCHDOG_TIMEOUT (45s), stonith-watchdog-timeout (1m30s)'")
	c.reboot(c.standby)
}

// splitBrain forces the standby host's copy while the link is cut.
func (c *cluster) splitBrain() {
	c.holdingLock(func() {
		c.cutLink()
		c.standby.sh(`crm_attribute --name maintenance-mode --update true
drbdadm primary --force all
for disk in /dev/drbd[01]; do dd if=/dev/zero of=$disk bs=256k count=2 oflag=direct; done
until drbdadm secondary all; do sleep 1; done
crm_attribute --name maintenance-mode --delete`)
		c.storage.sh("nft delete table inet cut")
		c.eventually(c.storage, "dmesg | grep 'Split-Brain detected' && ! tarn check")
		steps := c.lines("recover-from-split-brain", 0)
		disconnect := "out=$(" + steps[0] + " 2>&1) || grep 'unknown connection' <<<$out; "
		c.standby.sh(disconnect + steps[1])
		c.storage.sh(disconnect + "drbdadm connect all")
		c.settle(c.storage)
	})
	// The zeros have replaced the pool's first labels, so the labels show whose writes were kept.
	c.standby.sh("for disk in /dev/vd[ab]; do dd if=$disk bs=256k count=1 iflag=direct status=none | grep -ac tank; done")
}

// emptyDisk replaces a disk of a stopped host with a larger one.
func (c *cluster) emptyDisk(g *guest, disk int) {
	path := c.diskFile(g, disk)
	for _, size := range []int64{0, largerDiskBytes} {
		if err := os.Truncate(path, size); err != nil {
			c.t.Fatal(err)
		}
	}
}

// replaceDisks replaces the disks of the standby host, one at a time.
func (c *cluster) replaceDisks() {
	c.holdingLock(func() {
		for disk := range disksPerHost {
			c.standby.sh(standIns + "reboot")
			c.awaitReset(c.standby)
			c.emptyDisk(c.standby, disk)
			c.standby.boot()
			c.standby.sh(awaitBoot)
			c.follow(c.standby, "replace-a-disk", 0)
		}
	})
}

// replaceHost destroys the first host with all its disks and the list. That host must be active.
func (c *cluster) replaceHost() {
	c.holdingLock(func() {
		c.storage.kill()
		c.storage, c.standby = c.standby, c.storage
		c.undisturbed()
		c.writeRoot(c.standby, notOnHosts)
		for disk := range disksPerHost {
			c.emptyDisk(c.standby, disk)
		}
		c.standby.boot()
		c.standby.sh(installTarn)
		c.standby.write(configFile, httpSetting)
		c.storage.sh("awk '/^[a-z]/ { isList = /^hosts:/ } isList' /var/lib/tarn/shared.yaml | grep . >>" + configFile + "; sync " + configFile + "; systemctl restart tarn")
		roles := strings.NewReplacer(c.first.name, c.storage.name, c.second.name, c.standby.name)
		for _, line := range c.lines("replace-a-host", 0) {
			c.enter(c.storage, roles.Replace(line))
		}
	})
	c.eventually(c.standby, "[ $(tarn machines list | tee /dev/stderr | grep -c 'joined *holder') = 2 ]")
}

// growPool uses the room of the disks that replaceDisks and replaceHost have added.
func (c *cluster) growPool() {
	const size = "zpool list -Hpo size tank"
	before := c.number(c.storage.sh(size))
	c.follow(c.storage, "grow-the-pool", 0)
	if after := c.number(c.storage.sh(size)); after <= before {
		c.t.Errorf("the pool had %.0f bytes, and now has %.0f", before, after)
	}
	c.settle(c.storage)
	c.undisturbed()
}

// staleCopy destroys the only current copy. The writers must have stopped.
func (c *cluster) staleCopy() {
	c.storage.sh("zfs create tank/replicated")
	c.standby.kill()
	c.storage.sh("zfs create tank/lost")
	c.storage.kill()
	c.storage, c.standby = c.standby, c.storage
	c.storage.boot()
	c.refusesAlone(c.storage)
	c.follow(c.storage, "continue-with-a-stale-copy", 0)
	c.eventually(c.storage, "crm_mon -1r | grep 'tarn-pool.*Started'")
	if names := c.storage.sh("zfs list -Ho name"); !strings.Contains(names, "tank/replicated") || strings.Contains(names, "tank/lost") {
		c.t.Errorf("the pool is not the stale copy:\n%s", names)
	}
}

// undo expects that the active host then serves the volumes from its bare disks.
func (c *cluster) undo() {
	c.follow(c.storage, "undo-the-setup", 0)
	c.storage.sh("zpool import -d /dev/disk/by-id tank; zpool status -P tank | grep virtio-disk")
	for _, v := range c.volumes {
		c.eventually(c.storage, "tarn volumes | grep -w "+quote(v.name))
	}
	c.eventually(c.storage, "exportfs | grep /tank/")
}
