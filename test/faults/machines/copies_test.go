//go:build vm

package machines

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// This file tests that both copies of the pool hold each acknowledged write.

// slowMedium makes a flush so long that most power losses interrupt one.
var slowMedium = []string{"--medium-delay", "20"}

// cutDuringBurst cuts the power of some hosts while the active host syncs records as fast as it can.
func (c *cluster) cutDuringBurst(hosts ...*guest) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), commandTimeout)
	defer cancel()
	path := fmt.Sprint("/tank/burst-", len(c.bursts))
	writer := c.storage.machine().Command(ctx, "bin/burst", "write", path)
	out, err := writer.StdoutPipe()
	if err = errors.Join(err, writer.Start()); err != nil {
		c.t.Fatal(err)
	}
	acknowledged, before := 0, 30+rand.N(20)
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if acknowledged++; acknowledged == before {
			hosts[0].kill(hosts[1:]...)
			cancel()
		}
	}
	if err := writer.Wait(); acknowledged < before {
		c.t.Fatalf("the burst has ended after %d records: %v", acknowledged, err)
	}
	c.bursts = append(c.bursts, fmt.Sprint(path, " ", acknowledged))
	c.records += acknowledged
	c.t.Logf("power loss %d after %d records", len(c.bursts), acknowledged)
}

// readBothCopies reads the bursts and scrubs the pool, moves it, and repeats that.
func (c *cluster) readBothCopies() {
	c.t.Helper()
	read := func() {
		for _, burst := range c.bursts {
			if _, err := c.storage.try("bin/burst check " + burst); err != nil {
				c.t.Errorf("%s: %v", c.storage.name, err)
			}
		}
		c.storage.sh("zpool scrub -w tank; zpool status tank | tee /dev/stderr | grep 'repaired 0B .* with 0 errors'")
	}
	read()
	c.move()
	read()
	c.storage.sh("rm -f /tank/burst-*")
	c.bursts = nil
}

func (c *cluster) standbyPowerLosses(losses int) {
	host, flags := c.standby, c.standby.flags
	host.flags = slices.Concat(flags, slowMedium)
	defer func() { host.flags = flags }()
	c.reboot(host)
	for range losses {
		c.cutDuringBurst(host)
		c.rejoin(host)
		if host != c.standby {
			c.t.Fatal("the pool has moved")
		}
	}
	c.readBothCopies()
}

func (c *cluster) activePowerLosses(losses int) {
	for range losses {
		c.cutDuringBurst(c.storage)
		c.rejoin(c.storage)
	}
	c.readBothCopies()
}

// sitePowerLosses lets the hosts return together, then without the witness, and then one after the other.
func (c *cluster) sitePowerLosses(losses int) {
	for i := range losses {
		c.cutDuringBurst(c.storage, c.standby)
		switch i % 3 {
		case 0:
			c.bootAll(c.storage, c.standby)
		case 1:
			c.node.sh("systemctl stop corosync-qnetd")
			c.bootAll(c.storage, c.standby)
			c.undisturbed()
			c.node.sh("systemctl start corosync-qnetd")
		case 2:
			c.standby.boot()
			c.refusesAlone(c.standby)
			c.storage.boot()
		}
		c.settle(c.standby)
		c.undisturbed()
	}
	c.readBothCopies()
}

// cacheReturns turns a cache on, as the reset of a disk does.
func (c *cluster) cacheReturns() {
	const turnOn, isOff = "echo 'write back' >/sys/block/vdb/cache_type", "grep through /sys/block/vdb/cache_type"
	host := c.standby
	host.sh(turnOn)
	c.eventually(host, isOff)
	host.sh("systemctl stop tarn-ha-cache; " + turnOn)
	c.shows(host, "can lose acknowledged writes", `tarn_ha_volatile_caches{zpool="tank"} 1`)
	host.sh("tarn check | grep 'WARN.*ha caches'")
	c.storage.sh("tarn ha status 2>&1 | grep 'warning.*tarn ha setup'")
	host.sh("tarn ha setup --yes; " + isOff)
}

// eachLink cuts the link of one disk at a time. The other disk stays current, and must not make its host look so.
func (c *cluster) eachLink() {
	for disk := range disksPerHost {
		c.storage.sh("nft '" + strings.ReplaceAll(dropDRBD, drbdPorts, fmt.Sprint(7790+disk)) + `'
dd if=/dev/urandom of=/tank/alone bs=4k count=1 conv=fsync; cibadmin --query --scope constraints | grep tarn-stale-` + c.standby.name)
		c.undisturbed()
		c.standby.sh("[ $(grep -c cs:Connected /proc/drbd) = 1 ]")
		if _, err := c.standby.try(fmt.Sprint("drbdsetup primary ", disk)); err == nil {
			c.t.Fatal("the stale disk was promoted")
		}
		c.storage.sh("drbdadm unfence-peer tank-0; crm_mon -1L | grep tarn-stale; nft delete table inet cut")
		c.settle(c.storage)
	}
}

// barriers runs loads that make the disks of one resource lose their connection within seconds.
func (c *cluster) barriers(scale int) {
	const lost = "dmesg | grep -cE 'BAD!|ProtocolError|Connection closed' || true"
	c.storage.sh("for i in 1 2 3 4; do zfs create tank/load$i; done")
	for _, load := range []struct {
		paths   string
		seconds int
		isBusy  bool
	}{{"/dev/drbd{0,1}{,,,}", 40, false}, {"/tank/load{1..4}/{a,b}", 60, true}, {"/dev/drbd0{,,,,,,,}", 40, false}} {
		before, syncs := c.storage.sh(lost), 0.0
		for range scale {
			if load.isBusy {
				c.standby.sh(fmt.Sprintf("for _ in 1 2; do setsid -f timeout %d bash -c 'while /bin/true; do :; done' &>/dev/null </dev/null; done", load.seconds))
			}
			syncs += c.number(c.storage.sh(fmt.Sprint("bin/burst load ", load.seconds, " ", load.paths)))
		}
		c.t.Logf("%s: %.0f syncs in %s", load.paths, syncs, time.Duration(scale*load.seconds)*time.Second)
		if c.storage.sh(lost) != before {
			c.t.Fatalf("DRBD has lost its connection:\n%s", c.storage.sh("dmesg | tail -n 60"))
		}
	}
	c.undisturbed()
}

// damageStandby overwrites one block of a new file on all disks of the standby.
func (c *cluster) damageStandby() {
	offset := c.storage.sh(`head -c 128K /dev/urandom >/tank/victim; zpool sync tank
zdb -e -p /dev/drbd0 -ddddd tank/ $(stat -c %i /tank/victim) | awk '$2 == "L0" { split($3, address, ":"); print address[2] }'`)
	c.standby.sh("for disk in /dev/vd[ab]; do dd if=/dev/urandom of=$disk bs=4k count=1 seek=$((0x" + offset + " / 4096 + 1024)) oflag=direct conv=fsync; done")
}

// verifyCopies runs the monthly jobs. Records shows later that the repair has worked.
func (c *cluster) verifyCopies() {
	active := c.storage
	active.sh("/usr/lib/zfs-linux/trim; zpool wait -t trim tank; zpool status -t tank | tee /dev/stderr | grep '100% trimmed'")
	c.damageStandby()
	c.onEach("systemctl is-enabled tarn-ha-verify.timer; systemctl start --wait tarn-ha-verify", c.first, c.second)
	c.t.Log(active.sh("journalctl -q -u tarn-ha-verify"))
	c.shows(active, "has repaired a copy", `tarn_ha_damaged{zpool="tank"} 0`)
	c.undisturbed()
	if c.settle(active); c.storage != active {
		c.t.Error("the pool has moved")
	}
}

// bareImport imports the standby's copy from the disks below DRBD.
func (c *cluster) bareImport() {
	host := c.standby
	host.sh("crm_standby --update on; crm_resource --wait; zpool import -f -d /dev/disk/by-id tank; zfs create tank/diverged")
	c.eventually(host, "journalctl -q -u tarn | grep 'imported without DRBD'")
	host.sh("crm_resource --refresh --resource tarn-pool --node $(hostname); crm_resource --wait")
	c.undisturbed()
	if out := host.sh("set +e; tarn directory | grep \"$(hostname) *online\"; ls /sys/kernel/config/target/iscsi | grep iqn; true"); out != "" {
		c.t.Fatalf("the diverged copy is served:\n%s", out)
	}
	host.sh("zpool export tank; crm_standby --update off")
	c.eventually(host, "crm_mon -1 | grep 'imported without DRBD'")
	c.follow(host, "undo-an-import-without-drbd", 0)
	if host != c.standby {
		c.t.Error("the pool has moved")
	}
}
