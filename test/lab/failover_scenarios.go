//go:build vm

package lab

import (
	"fmt"
	"strings"
)

// This file has the scenarios that run on a pair both with and without a router.

// PlannedMove follows the manual's move. A repeated setup must then change nothing.
func (c *FailoverCluster) PlannedMove() {
	before := c.Storage
	c.HoldingLock(func() {
		c.Follow(c.Standby, "move-the-pool", 0)
		c.Settle(c.Standby)
	})
	if c.Storage == before {
		c.T.Fatal("the pool has not moved")
	}
	if out := c.Storage.Sh("tarn ha setup --yes"); strings.Contains(out, "Write") || strings.Contains(out, "Create") || strings.Contains(out, "restart") {
		c.T.Errorf("a repeated setup changes the host:\n%s", out)
	}
	c.Eventually(c.Standby, "tarn check")
}

// PrintTime is a script that prints a guest's clock in seconds.
const PrintTime = "echo $EPOCHREALTIME"

// Resumed waits for the writers of the disks and then for that of NFS, and returns both times on the
// active host's clock.
func (c *FailoverCluster) Resumed() (disks, nfs float64) {
	for _, v := range c.Volumes {
		if v.Name != "nfs" {
			c.Continues(v)
		}
	}
	disks = c.Number(c.Storage.Sh(PrintTime))
	c.Continues(c.Volumes...)
	return disks, c.Number(c.Storage.Sh(PrintTime))
}

// Logged returns the time of the active host's first log entry that matches, after a given time.
func (c *FailoverCluster) Logged(since float64, pattern string) float64 {
	c.T.Helper()
	return c.Number(c.Storage.Sh(fmt.Sprintf("journalctl -q -o short-unix --since @%.0f | awk '/%s/ && !seen++ { print $1 }'", since, pattern)))
}

// PowerLoss cuts the power of the active host, and returns the seconds from the end of the import until the
// writers continue.
func (c *FailoverCluster) PowerLoss() (disks, nfs float64) {
	c.HoldingLock(func() {
		began := c.Number(c.Standby.Sh(PrintTime))
		c.Storage.Kill()
		c.Storage, c.Standby = c.Standby, c.Storage
		disks, nfs = c.Resumed()
		c.Node.Sh("mktemp -p /mnt/nfs/target")
		opened := c.Number(c.Storage.Sh(PrintTime))
		detected, fenced := c.Logged(began, "A new membership"), c.Logged(began, "was terminated")
		importing, imported := c.Logged(began, "importing the pool"), c.Logged(began, "imported the pool")
		disks, nfs = disks-imported, nfs-imported
		c.T.Logf("detection %.1f s, fencing %.1f s, promotion %.1f s, import %.1f s, announcement %.1f s; "+
			"from the import to a write, disks %.1f s, NFS %.1f s, and to a new file %.1f s",
			detected-began, fenced-detected, importing-fenced, imported-importing, c.Logged(began, "pool is announced")-imported, disks, nfs, opened-imported)
	})
	c.CallsWork()
	c.Rejoin(c.Standby)
	return disks, nfs
}

// ReadBothCopies reads the bursts and scrubs the pool, moves it, and repeats that.
func (c *FailoverCluster) ReadBothCopies() {
	c.T.Helper()
	read := func() {
		for _, burst := range c.Bursts {
			if _, err := c.Storage.Try("bin/burst check " + burst); err != nil {
				c.T.Errorf("%s: %v", c.Storage.Name, err)
			}
		}
		c.Storage.Sh("zpool scrub -w tank; zpool status tank | tee /dev/stderr | grep 'repaired 0B .* with 0 errors'")
	}
	read()
	c.Move()
	read()
	c.Storage.Sh("rm -f /tank/burst-*")
	c.Bursts = nil
}

// VerifyRecords reads the records from both hosts, and scrubs the pool on both.
func (c *FailoverCluster) VerifyRecords() {
	var checksums string
	for _, v := range c.Volumes {
		checksums += fmt.Sprintf("dd if=%s iflag=direct bs=%dK count=1 status=none | cksum\n", v.Path, 4*c.Verify(v))
	}
	before := c.Node.Sh(checksums)
	c.ReadBothCopies()
	if after := c.Node.Sh(checksums); after != before {
		c.T.Fatalf("the other host has other records:\n%s\nwant:\n%s", after, before)
	}
	fmt.Printf("failover: %d records verified, none lost, no I/O error, no remount, no lock lost\n", c.Records)
}
