//go:build vm

package failover

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/test/lab"
)

// This file tests that both copies of the pool hold each acknowledged write.

// slowMedium makes a flush so long that most power losses interrupt one.
var slowMedium = []string{"--medium-delay", "20"}

// cutDuringBurst cuts the power of some hosts while the active host syncs records as fast as it can.
func (c *cluster) cutDuringBurst(hosts ...*lab.Guest) {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), lab.CommandTimeout)
	defer cancel()
	path := fmt.Sprint("/tank/burst-", len(c.Bursts))
	writer := c.Storage.Machine().Command(ctx, "bin/burst", "write", path)
	out, err := writer.StdoutPipe()
	if err = errors.Join(err, writer.Start()); err != nil {
		c.T.Fatal(err)
	}
	acknowledged, before := 0, 30+rand.N(20)
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if acknowledged++; acknowledged == before {
			hosts[0].Kill(hosts[1:]...)
			cancel()
		}
	}
	if err := writer.Wait(); acknowledged < before {
		c.T.Fatalf("the burst has ended after %d records: %v", acknowledged, err)
	}
	c.Bursts = append(c.Bursts, fmt.Sprint(path, " ", acknowledged))
	c.Records += acknowledged
	c.T.Logf("power loss %d after %d records", len(c.Bursts), acknowledged)
}

func (c *cluster) standbyPowerLosses(losses int) {
	host, flags := c.Standby, c.Standby.Flags
	host.Flags = slices.Concat(flags, slowMedium)
	defer func() { host.Flags = flags }()
	c.reboot(host)
	for range losses {
		c.cutDuringBurst(host)
		c.Rejoin(host)
		if host != c.Standby {
			c.T.Fatal("the pool has moved")
		}
	}
	c.ReadBothCopies()
}

func (c *cluster) activePowerLosses(losses int) {
	for range losses {
		c.cutDuringBurst(c.Storage)
		c.Rejoin(c.Storage)
	}
	c.ReadBothCopies()
}

// sitePowerLosses lets the hosts return together, then without the witness, and then one after the other.
func (c *cluster) sitePowerLosses(losses int) {
	for i := range losses {
		c.cutDuringBurst(c.Storage, c.Standby)
		switch i % 3 {
		case 0:
			c.BootAll(c.Storage, c.Standby)
		case 1:
			c.Node.Sh("systemctl stop corosync-qnetd")
			c.BootAll(c.Storage, c.Standby)
			c.Undisturbed()
			c.Node.Sh("systemctl start corosync-qnetd")
		case 2:
			c.Standby.Boot()
			c.refusesAlone(c.Standby)
			c.Storage.Boot()
		}
		c.Settle(c.Standby)
		c.Undisturbed()
	}
	c.ReadBothCopies()
}

// cacheReturns turns a cache on, as the reset of a disk does.
func (c *cluster) cacheReturns() {
	const turnOn, isOff = "echo 'write back' >/sys/block/vdb/cache_type", "grep through /sys/block/vdb/cache_type"
	host := c.Standby
	host.Sh(turnOn)
	c.Eventually(host, isOff)
	host.Sh("systemctl stop tarn-ha-cache; " + turnOn)
	c.Shows(host, "can lose acknowledged writes", `tarn_ha_volatile_caches{zpool="tank"} 1`)
	host.Sh("tarn check | grep 'WARN.*ha caches'")
	c.Storage.Sh("tarn ha status 2>&1 | grep 'warning.*tarn ha setup'")
	host.Sh("tarn ha setup --yes; " + isOff)
}

// eachLink cuts the link of one disk at a time. The other disk stays current, and must not make its host look so.
func (c *cluster) eachLink() {
	for disk := range lab.DisksPerHost {
		c.Storage.Sh("nft '" + strings.ReplaceAll(dropDRBD, drbdPorts, fmt.Sprint(7790+disk)) + `'
dd if=/dev/urandom of=/tank/alone bs=4k count=1 conv=fsync; cibadmin --query --scope constraints | grep tarn-stale-` + c.Standby.Name)
		c.Undisturbed()
		c.Standby.Sh("[ $(grep -c cs:Connected /proc/drbd) = 1 ]")
		if _, err := c.Standby.Try(fmt.Sprint("drbdsetup primary ", disk)); err == nil {
			c.T.Fatal("the stale disk was promoted")
		}
		c.Storage.Sh("drbdadm unfence-peer tank-0; crm_mon -1L | grep tarn-stale; nft delete table inet cut")
		c.Settle(c.Storage)
	}
}

// barriers runs loads that make the disks of one resource lose their connection within seconds.
func (c *cluster) barriers(scale int) {
	const lost = "dmesg | grep -cE 'BAD!|ProtocolError|Connection closed' || true"
	c.Storage.Sh("for i in 1 2 3 4; do zfs create tank/load$i; done")
	for _, load := range []struct {
		paths   string
		seconds int
		isBusy  bool
	}{{"/dev/drbd{0,1}{,,,}", 40, false}, {"/tank/load{1..4}/{a,b}", 60, true}, {"/dev/drbd0{,,,,,,,}", 40, false}} {
		before, syncs := c.Storage.Sh(lost), 0.0
		for range scale {
			if load.isBusy {
				c.Standby.Sh(fmt.Sprintf("for _ in 1 2; do setsid -f timeout %d bash -c 'while /bin/true; do :; done' &>/dev/null </dev/null; done", load.seconds))
			}
			syncs += c.Number(c.Storage.Sh(fmt.Sprint("bin/burst load ", load.seconds, " ", load.paths)))
		}
		c.T.Logf("%s: %.0f syncs in %s", load.paths, syncs, time.Duration(scale*load.seconds)*time.Second)
		if c.Storage.Sh(lost) != before {
			c.T.Fatalf("DRBD has lost its connection:\n%s", c.Storage.Sh("dmesg | tail -n 60"))
		}
	}
	c.Undisturbed()
}

// damageStandby overwrites one block of a new file on all disks of the standby.
func (c *cluster) damageStandby() {
	offset := c.Storage.Sh(`head -c 128K /dev/urandom >/tank/victim; zpool sync tank
zdb -e -p /dev/drbd0 -ddddd tank/ $(stat -c %i /tank/victim) | awk '$2 == "L0" { split($3, address, ":"); print address[2] }'`)
	c.Standby.Sh("for disk in /dev/vd[ab]; do dd if=/dev/urandom of=$disk bs=4k count=1 seek=$((0x" + offset + " / 4096 + 1024)) oflag=direct conv=fsync; done")
}

// verifyCopies runs the monthly jobs. Records shows later that the repair has worked.
func (c *cluster) verifyCopies() {
	active := c.Storage
	active.Sh("/usr/lib/zfs-linux/trim; zpool wait -t trim tank; zpool status -t tank | tee /dev/stderr | grep '100% trimmed'")
	c.damageStandby()
	c.OnEach("systemctl is-enabled tarn-ha-verify.timer; systemctl start --wait tarn-ha-verify", c.First, c.Second)
	c.T.Log(active.Sh("journalctl -q -u tarn-ha-verify"))
	c.Shows(active, "has repaired a copy", `tarn_ha_damaged{zpool="tank"} 0`)
	c.Undisturbed()
	if c.Settle(active); c.Storage != active {
		c.T.Error("the pool has moved")
	}
}

// bareImport imports the standby's copy from the disks below DRBD.
func (c *cluster) bareImport() {
	host := c.Standby
	host.Sh("crm_standby --update on; crm_resource --wait; zpool import -f -d /dev/disk/by-id tank; zfs create tank/diverged")
	c.Eventually(host, "journalctl -q -u tarn | grep 'imported without DRBD'")
	host.Sh("crm_resource --refresh --resource tarn-pool --node $(hostname); crm_resource --wait")
	c.Undisturbed()
	if out := host.Sh("set +e; tarn directory | grep \"$(hostname) *online\"; ls /sys/kernel/config/target/iscsi | grep iqn; true"); out != "" {
		c.T.Fatalf("the diverged copy is served:\n%s", out)
	}
	host.Sh("zpool export tank; crm_standby --update off")
	c.Eventually(host, "crm_mon -1 | grep 'imported without DRBD'")
	c.Follow(host, "undo-an-import-without-drbd", 0)
	if host != c.Standby {
		c.T.Error("the pool has moved")
	}
}

func (c *cluster) unsyncedWrite() {
	c.SurvivesUnsynced(lab.DiskProtocol, func() {
		c.Storage.Kill()
		c.TakesOver()
	})
	c.Rejoin(c.Standby)
}
