//go:build vm

package failover

import (
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/test/lab"
)

// This file measures failovers and the cost of the replication.

// byHand moves the pool to the standby host without Pacemaker, and returns the times from the end of the
// import until the writers continue. It then moves the pool back, where Pacemaker expects it.
func (c *cluster) byHand() (disks, nfs float64) {
	c.Storage.Sh("crm_attribute --name maintenance-mode --update true")
	imported := c.switchHosts()
	disks, nfs = c.Resumed()
	c.switchHosts()
	c.Undisturbed()
	c.Storage.Sh("crm_attribute --name maintenance-mode --delete")
	c.Settle(c.Storage)
	return disks - imported, nfs - imported
}

// switchHosts runs the commands of a manual move, and returns the time at which the import ended.
func (c *cluster) switchHosts() float64 {
	c.Storage.Sh("systemctl stop nfs-server nfsdcld; tarn pool drain tank; zpool export tank")
	c.Eventually(c.Storage, "drbdadm secondary all") // udev reads a device after ZFS has closed it
	c.Storage, c.Standby = c.Standby, c.Storage
	return c.Number(c.Storage.Sh("drbdadm primary all; zpool import -o cachefile=none -d /dev/drbd0 -d /dev/drbd1 tank; " + lab.PrintTime + "; systemctl start --no-block nfs-server"))
}

// powerLosses compares power losses with manual moves. A move follows every third loss, so that it also
// goes to a host that has just booted. That matters, because emulated code is slow when it first runs.
func (c *cluster) powerLosses(losses int) {
	var disks, nfs, manualDisks, manualNFS []float64
	for i := range losses {
		d, n := c.PowerLoss()
		disks, nfs = append(disks, d), append(nfs, n)
		if i%3 == 0 {
			d, n = c.byHand()
			c.T.Logf("by hand: from the import to a write, disks %.1f s, NFS %.1f s", d, n)
			manualDisks, manualNFS = append(manualDisks, d), append(manualNFS, n)
		}
	}
	c.T.Logf("from the import to a write, relative to a manual move: disks %.2f, NFS %.2f", middle(disks)/middle(manualDisks), middle(nfs)/middle(manualNFS))
}

// middle returns the median.
func middle(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// manyVolumes publishes further volumes up to the given number, and cuts the power once.
func (c *cluster) manyVolumes(published int) {
	for i := len(c.Volumes); i < published; i++ {
		c.Create(fmt.Sprint("more-", i), []string{"nfs", "iscsi"}[i%2])
	}
	c.powerLosses(1)
}

// writeLatency compares synchronous writes to both copies with writes to one copy.
func (c *cluster) writeLatency() {
	const rounds = 3
	seconds := func(v lab.UsedVolume) float64 {
		return c.Number(c.Node.Sh("dd if=/dev/zero of=" + v.Path + ".latency bs=4k count=100 oflag=dsync conv=notrunc 2>&1 | awk '/copied/ { print $(NF-3) }'"))
	}
	volumes := slices.DeleteFunc(slices.Clone(c.Volumes), func(v lab.UsedVolume) bool { return v.Name != "ext4" && v.Name != "nfs" })
	replicated, alone := map[string][]float64{}, map[string][]float64{}
	measure := func(results map[string][]float64) {
		for _, v := range volumes {
			results[v.Name] = append(results[v.Name], seconds(v))
		}
	}
	for range rounds {
		measure(replicated)
		c.cutLink()
		measure(alone)
		c.Storage.Sh("nft delete table inet cut")
		c.Settle(c.Storage)
	}
	for _, v := range volumes {
		c.T.Logf("%s: 100 writes take %v s with two copies and %v s with one: %.2f", v.Name, replicated[v.Name], alone[v.Name], middle(replicated[v.Name])/middle(alone[v.Name]))
	}
}

// deadNode loses the active host together with an NFS client, which runs on that host. The server then
// opens no file for its whole grace period. The client is new, so this also shows that its record was synced.
func (c *cluster) deadNode() {
	const graceSeconds = 90
	c.HoldingLock(func() {
		c.Storage.Sh("mkdir -p /srv/dead; exportfs -o ro,fsid=77 127.0.0.1:/srv/dead; mount -t nfs4 127.0.0.1:/srv/dead /media")
		began := c.Number(c.Standby.Sh(lab.PrintTime))
		c.Storage.Kill()
		c.Storage, c.Standby = c.Standby, c.Storage
		_, nfs := c.Resumed()
		c.Node.Sh("touch /mnt/nfs/target/after-the-grace-period")
		opened, imported := c.Number(c.Storage.Sh(lab.PrintTime)), c.Logged(began, "imported the pool")
		c.T.Logf("from the import to an NFS write %.1f s, and to a new file %.1f s", nfs-imported, opened-imported)
		if opened-imported < graceSeconds {
			c.T.Error("the server has not waited for the dead client")
		}
	})
	c.Rejoin(c.Standby)
}
