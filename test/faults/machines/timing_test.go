//go:build vm

package machines

import (
	"fmt"
	"slices"
)

// This file measures failovers and the cost of the replication.

const now = "echo $EPOCHREALTIME"

// resumed waits for the writers of the disks and then for that of NFS, and returns both times on the
// active host's clock.
func (c *cluster) resumed() (disks, nfs float64) {
	for _, v := range c.volumes {
		if v.name != "nfs" {
			c.continues(v)
		}
	}
	disks = c.number(c.storage.sh(now))
	c.continues(c.volumes...)
	return disks, c.number(c.storage.sh(now))
}

// byHand moves the pool to the standby host without Pacemaker, and returns the times from the end of the
// import until the writers continue. It then moves the pool back, where Pacemaker expects it.
func (c *cluster) byHand() (disks, nfs float64) {
	c.storage.sh("crm_attribute --name maintenance-mode --update true")
	imported := c.switchHosts()
	disks, nfs = c.resumed()
	c.switchHosts()
	c.undisturbed()
	c.storage.sh("crm_attribute --name maintenance-mode --delete")
	c.settle(c.storage)
	return disks - imported, nfs - imported
}

// switchHosts runs the commands of a manual move, and returns the time at which the import ended.
func (c *cluster) switchHosts() float64 {
	c.storage.sh("systemctl stop nfs-server nfsdcld; tarn pool drain tank; zpool export tank")
	c.eventually(c.storage, "drbdadm secondary all") // udev reads a device after ZFS has closed it
	c.storage, c.standby = c.standby, c.storage
	return c.number(c.storage.sh("drbdadm primary all; zpool import -o cachefile=none -d /dev/drbd0 -d /dev/drbd1 tank; " + now + "; systemctl start --no-block nfs-server"))
}

// logged returns the time of the active host's first log entry that matches, after a given time.
func (c *cluster) logged(since float64, pattern string) float64 {
	c.t.Helper()
	return c.number(c.storage.sh(fmt.Sprintf("journalctl -q -o short-unix --since @%.0f | awk '/%s/ && !seen++ { print $1 }'", since, pattern)))
}

// powerLoss cuts the power of the active host, and returns the same times as byHand.
func (c *cluster) powerLoss() (disks, nfs float64) {
	c.holdingLock(func() {
		began := c.number(c.standby.sh(now))
		c.storage.kill()
		c.storage, c.standby = c.standby, c.storage
		disks, nfs = c.resumed()
		c.node.sh("mktemp -p /mnt/nfs/target")
		opened := c.number(c.storage.sh(now))
		detected, fenced := c.logged(began, "A new membership"), c.logged(began, "was terminated")
		importing, imported := c.logged(began, "importing the pool"), c.logged(began, "imported the pool")
		disks, nfs = disks-imported, nfs-imported
		c.t.Logf("detection %.1f s, fencing %.1f s, promotion %.1f s, import %.1f s, announcement %.1f s; "+
			"from the import to a write, disks %.1f s, NFS %.1f s, and to a new file %.1f s",
			detected-began, fenced-detected, importing-fenced, imported-importing, c.logged(began, "pool is announced")-imported, disks, nfs, opened-imported)
	})
	c.callsWork()
	c.rejoin(c.standby)
	return disks, nfs
}

// powerLosses compares power losses with manual moves. A move follows every third loss, so that it also
// goes to a host that has just booted. That matters, because emulated code is slow when it first runs.
func (c *cluster) powerLosses(losses int) {
	var disks, nfs, manualDisks, manualNFS []float64
	for i := range losses {
		d, n := c.powerLoss()
		disks, nfs = append(disks, d), append(nfs, n)
		if i%3 == 0 {
			d, n = c.byHand()
			c.t.Logf("by hand: from the import to a write, disks %.1f s, NFS %.1f s", d, n)
			manualDisks, manualNFS = append(manualDisks, d), append(manualNFS, n)
		}
	}
	c.t.Logf("from the import to a write, relative to a manual move: disks %.2f, NFS %.2f", middle(disks)/middle(manualDisks), middle(nfs)/middle(manualNFS))
}

// middle returns the median.
func middle(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// manyVolumes publishes further volumes up to the given number, and cuts the power once.
func (c *cluster) manyVolumes(published int) {
	for i := len(c.volumes); i < published; i++ {
		c.create(fmt.Sprint("more-", i), []string{"nfs", "iscsi"}[i%2])
	}
	c.powerLosses(1)
}

// writeLatency compares synchronous writes to both copies with writes to one copy.
func (c *cluster) writeLatency() {
	const rounds = 3
	seconds := func(v usedVolume) float64 {
		return c.number(c.node.sh("dd if=/dev/zero of=" + v.path + ".latency bs=4k count=100 oflag=dsync conv=notrunc 2>&1 | awk '/copied/ { print $(NF-3) }'"))
	}
	volumes := slices.DeleteFunc(slices.Clone(c.volumes), func(v usedVolume) bool { return v.name != "ext4" && v.name != "nfs" })
	replicated, alone := map[string][]float64{}, map[string][]float64{}
	measure := func(results map[string][]float64) {
		for _, v := range volumes {
			results[v.name] = append(results[v.name], seconds(v))
		}
	}
	for range rounds {
		measure(replicated)
		c.cutLink()
		measure(alone)
		c.storage.sh("nft delete table inet cut")
		c.settle(c.storage)
	}
	for _, v := range volumes {
		c.t.Logf("%s: 100 writes take %v s with two copies and %v s with one: %.2f", v.name, replicated[v.name], alone[v.name], middle(replicated[v.name])/middle(alone[v.name]))
	}
}

// deadNode loses the active host together with an NFS client, which runs on that host. The server then
// opens no file for its whole grace period. The client is new, so this also shows that its record was synced.
func (c *cluster) deadNode() {
	const graceSeconds = 90
	c.holdingLock(func() {
		c.storage.sh("mkdir -p /srv/dead; exportfs -o ro,fsid=77 127.0.0.1:/srv/dead; mount -t nfs4 127.0.0.1:/srv/dead /media")
		began := c.number(c.standby.sh(now))
		c.storage.kill()
		c.storage, c.standby = c.standby, c.storage
		_, nfs := c.resumed()
		c.node.sh("touch /mnt/nfs/target/after-the-grace-period")
		opened, imported := c.number(c.storage.sh(now)), c.logged(began, "imported the pool")
		c.t.Logf("from the import to an NFS write %.1f s, and to a new file %.1f s", nfs-imported, opened-imported)
		if opened-imported < graceSeconds {
			c.t.Error("the server has not waited for the dead client")
		}
	})
	c.rejoin(c.standby)
}
