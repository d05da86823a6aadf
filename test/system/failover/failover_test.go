//go:build vm

// Package failover tests a pair of hosts with Pacemaker, on DRBD and on shared disks.
package failover

import (
	"path/filepath"
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
)

// TestFailoverWithDRBD follows the page on high availability, and breaks the cluster while a node writes.
// TARN_MOVES is the number of power losses, and TARN_VOLUMES the number of volumes in ManyVolumes.
// With TARN_KEEP=1, the guests keep running after a failure until a file is removed.
func TestFailoverWithDRBD(t *testing.T) {
	c := &cluster{lab.NewFailoverCluster(t, lab.DisksPerHost)}
	losses, published := lab.NumberFrom(t, "TARN_MOVES", "10"), lab.NumberFrom(t, "TARN_VOLUMES", "100")
	c.play(c.SetUpOrReuse,
		lab.NewScenario("PlannedMove", c.PlannedMove),
		lab.NewScenario("WriteLatency", c.writeLatency),
		lab.NewScenario("PausedHost", func() { c.pausedHost(false); c.pausedHost(true) }),
		lab.NewScenario("PacemakerStops", func() { c.unitStops("stop pacemaker") }),
		lab.NewScenario("CorosyncRestarts", func() { c.unitStops("restart corosync") }),
		lab.NewScenario("PeerLostDuringImport", c.peerLostDuringImport),
		lab.NewScenario("ShellInPool", c.shellInPool),
		lab.NewScenario("Administration", c.administration),
		lab.NewScenario("Typos", c.typos),
		lab.NewScenario("BrokenUnit", c.brokenUnit),
		lab.NewScenario("UnfitStandby", c.unfitStandby),
		lab.NewScenario("HungPool", c.hungPool),
		lab.NewScenario("ExportsFail", c.exportsFail),
		lab.NewScenario("SwitchReboot", c.switchReboot),
		lab.NewScenario("CacheReturns", c.cacheReturns),
		lab.NewScenario("EachLink", c.eachLink),
		lab.NewScenario("Verify", c.verifyCopies),
		lab.NewScenario("BareImport", c.bareImport),
		lab.NewScenario("Barriers", func() { c.barriers(lab.NumberFrom(t, "TARN_LOAD", "10")) }),
		lab.NewScenario("StandbyPowerLoss", func() { c.standbyPowerLosses(losses) }),
		lab.NewScenario("ActivePowerLoss", func() { c.activePowerLosses((losses + 1) / 2) }),
		lab.NewScenario("UnsyncedWrite", c.unsyncedWrite),
		lab.NewScenario("SitePowerLoss", func() { c.sitePowerLosses(min(losses, 3)) }),
		lab.NewScenario("TimedPowerLoss", func() { c.powerLosses(losses) }),
		lab.NewScenario("HolderLost", c.holderLost),
		lab.NewScenario("LinkCut", c.linkCut),
		lab.NewScenario("StaleHostAlone", c.staleHostAlone),
		lab.NewScenario("NetworkLoss", c.networkLoss),
		lab.NewScenario("WitnessLost", c.witnessLost),
		lab.NewScenario("DaemonRestart", c.daemonRestart),
		lab.NewScenario("ServerStops", c.serverStops),
		lab.NewScenario("DiskFails", c.diskFails),
		lab.NewScenario("IdleNode", c.idleNode),
		lab.NewScenario("RollingReboot", c.rollingReboot),
		lab.NewScenario("SourceLostDuringResync", c.sourceLostDuringResync),
		// The daemon keeps announcing the pool, and the kernel keeps serving it.
		lab.NewScenario("FrozenHost", func() { c.selfFence("pkill -STOP 'corosync|pacemaker'") }),
		lab.NewScenario("DaemonHangs", c.daemonHangs),
		lab.NewScenario("DeadNode", c.deadNode),
		lab.NewScenario("SplitBrain", c.splitBrain),
		lab.NewScenario("ChangeSetting", c.changeSetting),
		lab.NewScenario("LargerDisks", func() { c.activateFirst(); c.replaceHost(); c.Move(); c.replaceDisks(); c.growPool() }),
		lab.NewScenario("ManyVolumes", func() { c.manyVolumes(published) }),
		lab.NewScenario("Records", c.VerifyRecords),
		lab.NewScenario("FullPool", c.fullPool),
		lab.NewScenario("StaleCopy", c.staleCopy),
		lab.NewScenario("Undo", c.undo),
	)
}

// TestFailoverWithSharedDisks gives an existing pool on a shared disk to Pacemaker.
func TestFailoverWithSharedDisks(t *testing.T) {
	c := &cluster{lab.NewFailoverCluster(t, 0)}
	for _, host := range []*lab.Guest{c.First, c.Second} {
		host.Flags = append(host.Flags, "--shared-disk", filepath.Join(c.Dir, "pool.img")+":2G")
	}
	c.play(func() {
		c.Install()
		c.First.Sh("tarn key --create; zpool create -o multihost=on tank /dev/disk/by-id/virtio-disk0; zfs create tank/csi; zpool export tank")
		c.Second.Sh("blockdev --rereadpt /dev/disk/by-id/virtio-disk0")
		c.SetUp()
	},
		lab.NewScenario("PlannedMove", c.PlannedMove),
		lab.NewScenario("PowerLoss", func() { c.PowerLoss() }),
		lab.NewScenario("UnsyncedWrite", c.unsyncedWrite),
		lab.NewScenario("NetworkLoss", c.networkLoss),
		lab.NewScenario("Records", c.VerifyRecords),
	)
}

// holderLost cuts the power of the active host, and removes a node on the survivor. The other host must learn of that.
func (c *cluster) holderLost() {
	const access = "find /sys/kernel/config/target/iscsi -path '*/acls/*:stolen:*' | grep ."
	c.activateFirst()
	w := c.JoinWorker(c.First, c.Node, "stolen")
	w.Sh(w.Tarn("directory"))
	v := c.CreateFor(w, "iscsi")
	c.HoldingLock(func() {
		c.First.Kill()
		c.TakesOver()
	})
	c.Second.Sh(access)
	c.EventuallyRefuses(c.Second, "tarn machines remove stolen --yes", "missed "+c.First.Name)
	c.Second.Sh("! " + access)
	c.Rejoin(c.First)
	c.Eventually(c.First, "tarn machines list | grep 'stolen.*removed'")
	w.Sh("! " + w.Tarn("directory"))
	v.On = c.Second
	c.Remove(v)
	c.AllAreHealthy()
}

const drbdPorts = "7790-7791"

// These are tables for nft(8).
const (
	dropAll  = "table inet cut { chain i { type filter hook input priority 0; iif != lo drop; }; chain o { type filter hook output priority 0; oif != lo drop; }; }"
	dropDRBD = "table inet cut { chain i { type filter hook input priority 0; tcp dport " + drbdPorts + " drop; tcp sport " + drbdPorts + " drop; }; }"
)

// cutLink stops the replication, and waits until the writers continue on one copy.
func (c *cluster) cutLink() {
	c.Storage.Sh("nft '" + dropDRBD + "'")
	c.Eventually(c.Standby, "{ tarn ha status || true; } | grep 'has missed writes'")
	c.Undisturbed()
}

func (c *cluster) linkCut() {
	active := c.Storage
	c.HoldingLock(func() {
		c.cutLink()
		c.Shows(active, "not redundant", `tarn_ha_current_copies{zpool="tank"} 1`)
		if out, err := active.Try("tarn ha move"); err == nil {
			c.T.Fatalf("the pool was moved to a stale copy: %s", out)
		}
		active.Sh("nft delete table inet cut")
		c.Settle(active)
	})
	if c.Storage != active {
		c.T.Error("the pool has moved")
	}
}

// refusesAlone waits until a host has fenced the other, and expects that it then leaves the pool alone.
func (c *cluster) refusesAlone(g *lab.Guest) {
	c.T.Helper()
	c.Eventually(g, "crm_mon -1 | grep OFFLINE && grep cs:WFConnection /proc/drbd && crmadmin --status $(hostname) 2>&1 | grep S_IDLE")
	if out, err := g.Try("drbdadm primary all"); err == nil || lab.HasPool(g) {
		c.T.Fatalf("%s has become active with a stale copy: %s", g.Name, out)
	}
	c.T.Log(g.Sh("{ tarn ha status || true; } | tee /dev/stderr | grep 'no host serves the pool: .*may lack writes'"))
	c.Shows(g, "may lack writes", `tarn_ha_active{zpool="tank"} 0`)
}

// staleHostAlone loses the standby host and then the active host. The standby host returns first.
func (c *cluster) staleHostAlone() {
	c.HoldingLock(func() {
		c.Standby.Kill()
		c.Eventually(c.Storage, "{ tarn ha status || true; } | grep offline")
		c.Undisturbed()
		c.Storage.Kill()
		c.Standby.Boot()
		c.refusesAlone(c.Standby)
		c.Rejoin(c.Storage)
	})
}

func (c *cluster) sourceLostDuringResync() {
	c.HoldingLock(func() {
		c.cutLink()
		c.Standby.Sh("drbdadm pause-sync all")
		c.Storage.Sh("nft delete table inet cut")
		c.Eventually(c.Standby, "grep cs:PausedSyncT /proc/drbd")
		c.Storage.Kill()
		c.refusesAlone(c.Standby)
		c.Standby.Sh("drbdadm resume-sync all")
		c.Rejoin(c.Storage)
	})
}

// selfFence breaks the active host. It must reset itself before the other host imports the pool.
func (c *cluster) selfFence(script string) {
	c.HoldingLock(func() {
		c.Storage.Sh(script)
		c.awaitReset(c.Storage)
		if lab.HasPool(c.Standby) {
			c.T.Fatal("the pool was imported before the old host was reset")
		}
		c.Storage, c.Standby = c.Standby, c.Storage
	})
	c.Rejoin(c.Standby)
}

func (c *cluster) networkLoss() { c.selfFence("nft '" + dropAll + "'") }

func (c *cluster) witnessLost() {
	active := c.Storage
	c.HoldingLock(func() {
		c.Node.Sh("systemctl stop corosync-qnetd")
		c.Eventually(active, "{ tarn check || true; } | grep 'FAIL.*ha witness'")
		c.Undisturbed()
		c.Node.Sh("systemctl start corosync-qnetd")
		c.Eventually(active, "tarn check")
	})
	if c.Settle(active); c.Storage != active {
		c.T.Error("the pool has moved")
	}
}

// daemonRestart keeps the daemon down until the resource agent has missed it.
func (c *cluster) daemonRestart() {
	active := c.Storage
	c.HoldingLock(func() {
		active.Sh("systemctl stop tarn")
		c.Eventually(active, "pgrep -f 'tarn ha agent monito[r]'")
		active.Sh("systemctl start tarn")
		c.Eventually(active, "! pgrep -f 'tarn ha agent monito[r]'")
	})
	if c.Settle(active); c.Storage != active {
		c.T.Error("the pool has moved")
	}
}

// movesAfter damages the active host. The pool must leave that host, which must keep running.
func (c *cluster) movesAfter(script string) {
	c.HoldingLock(func() {
		c.Storage.Sh(script)
		c.Storage, c.Standby = c.Standby, c.Storage
		c.Eventually(c.Storage, "test -d /proc/spl/kstat/zfs/tank")
		if lab.HasPool(c.Standby) {
			c.T.Fatal("both hosts have the pool")
		}
	})
}

func (c *cluster) serverStops() {
	c.movesAfter("crm_attribute --name tarn-last-fault --delete; systemctl stop nfs-server")
	c.Storage.Sh("crm_resource --cleanup") // Pacemaker would avoid the other host for five minutes
	c.Settle(c.Storage)
}

// diskFails detaches a disk, as DRBD does after an I/O error.
func (c *cluster) diskFails() {
	c.movesAfter("drbdadm detach --force tank-1")
	c.Eventually(c.Storage, "{ tarn ha status || true; } | grep 'disk failed'")
	c.Standby.Sh("drbdadm attach tank-1")
	c.Settle(c.Storage)
}

// idleNode moves the pool while the node's only use of NFS is a lock. The server's grace period must
// end before the node would renew its lease.
func (c *cluster) idleNode() {
	nfs := c.Volumes[3]
	c.Verify(nfs)
	c.Ask("lock", lab.LockFile)
	c.Follow(c.Storage, "move-the-pool", 0)
	c.Storage, c.Standby = c.Standby, c.Storage
	c.Storage.Sh("timeout 10 bash -c 'until grep -q Y /proc/fs/nfsd/v4_end_grace; do sleep 1; done'")
	if !c.LockSurvived() {
		c.T.Error("the NFS lock is lost")
	}
	c.Ask("start", nfs.Path)
	c.Settle(c.Storage)
}
