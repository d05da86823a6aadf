//go:build vm

package machines

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

func numberFrom(t *testing.T, variable, byDefault string) int {
	t.Helper()
	n, err := strconv.Atoi(cmp.Or(os.Getenv(variable), byDefault))
	if err != nil || n < 1 {
		t.Fatalf("%s is %q: set it to a positive number", variable, os.Getenv(variable))
	}
	return n
}

// TestFailoverWithDRBD follows the page on high availability, and breaks the cluster while a node writes.
// TARN_MOVES is the number of power losses, and TARN_VOLUMES the number of volumes in ManyVolumes.
// With TARN_KEEP=1, the guests keep running after a failure until a file is removed.
func TestFailoverWithDRBD(t *testing.T) {
	c := describeCluster(t, disksPerHost)
	losses, published := numberFrom(t, "TARN_MOVES", "10"), numberFrom(t, "TARN_VOLUMES", "100")
	c.play(c.setUpOrReuse, []scenario{
		{"PlannedMove", c.plannedMove},
		{"WriteLatency", c.writeLatency},
		{"PausedHost", func() { c.pausedHost(false); c.pausedHost(true) }},
		{"PacemakerStops", func() { c.unitStops("stop pacemaker") }},
		{"CorosyncRestarts", func() { c.unitStops("restart corosync") }},
		{"PeerLostDuringImport", c.peerLostDuringImport},
		{"ShellInPool", c.shellInPool},
		{"Administration", c.administration},
		{"Typos", c.typos},
		{"BrokenUnit", c.brokenUnit},
		{"UnfitStandby", c.unfitStandby},
		{"HungPool", c.hungPool},
		{"ExportsFail", c.exportsFail},
		{"SwitchReboot", c.switchReboot},
		{"CacheReturns", c.cacheReturns},
		{"EachLink", c.eachLink},
		{"Verify", c.verifyCopies},
		{"BareImport", c.bareImport},
		{"Barriers", func() { c.barriers(numberFrom(t, "TARN_LOAD", "10")) }},
		{"StandbyPowerLoss", func() { c.standbyPowerLosses(losses) }},
		{"ActivePowerLoss", func() { c.activePowerLosses((losses + 1) / 2) }},
		{"UnsyncedWrite", c.unsyncedWrite},
		{"SitePowerLoss", func() { c.sitePowerLosses(min(losses, 3)) }},
		{"TimedPowerLoss", func() { c.powerLosses(losses) }},
		{"HolderLost", c.holderLost},
		{"LinkCut", c.linkCut},
		{"StaleHostAlone", c.staleHostAlone},
		{"NetworkLoss", c.networkLoss},
		{"WitnessLost", c.witnessLost},
		{"DaemonRestart", c.daemonRestart},
		{"ServerStops", c.serverStops},
		{"DiskFails", c.diskFails},
		{"IdleNode", c.idleNode},
		{"RollingReboot", c.rollingReboot},
		{"SourceLostDuringResync", c.sourceLostDuringResync},
		// The daemon keeps announcing the pool, and the kernel keeps serving it.
		{"FrozenHost", func() { c.selfFence("pkill -STOP 'corosync|pacemaker'") }},
		{"DaemonHangs", c.daemonHangs},
		{"DeadNode", c.deadNode},
		{"SplitBrain", c.splitBrain},
		{"ChangeSetting", c.changeSetting},
		{"LargerDisks", func() { c.activateFirst(); c.replaceHost(); c.move(); c.replaceDisks(); c.growPool() }},
		{"ManyVolumes", func() { c.manyVolumes(published) }},
		{"Records", c.verifyRecords},
		{"FullPool", c.fullPool},
		{"StaleCopy", c.staleCopy},
		{"Undo", c.undo},
	})
}

// TestFailoverWithSharedDisks gives an existing pool on a shared disk to Pacemaker.
func TestFailoverWithSharedDisks(t *testing.T) {
	c := describeCluster(t, 0)
	for _, host := range []*guest{c.first, c.second} {
		host.flags = append(host.flags, "--shared-disk", filepath.Join(c.dir, "pool.img")+":2G")
	}
	c.play(func() {
		c.install()
		c.first.sh("tarn key --create; zpool create -o multihost=on tank /dev/disk/by-id/virtio-disk0; zfs create tank/csi; zpool export tank")
		c.second.sh("blockdev --rereadpt /dev/disk/by-id/virtio-disk0")
		c.setUp()
	}, []scenario{
		{"PlannedMove", c.plannedMove},
		{"PowerLoss", func() { c.powerLoss() }},
		{"UnsyncedWrite", c.unsyncedWrite},
		{"NetworkLoss", c.networkLoss},
		{"Records", c.verifyRecords},
	})
}

// useVolumes starts five writers.
func (c *cluster) useVolumes() {
	c.createVolumes()
	c.volumes = append(c.volumes, c.use(c.storage, "tank", "encrypted", "encrypted"))
	c.identity = c.mountsAndDisks()
}

// holdingLock runs an event while the node holds an NFS lock, which must survive.
func (c *cluster) holdingLock(event func()) {
	c.t.Helper()
	c.ask("lock", lockFile)
	c.continues(c.volumes...)
	event()
	c.undisturbed()
	if !c.lockSurvived() {
		c.t.Fatal("the NFS lock is lost")
	}
}

// callsWork creates, attaches, expands, snapshots and deletes a volume of each protocol.
func (c *cluster) callsWork() {
	c.t.Helper()
	for _, protocol := range []string{"nfs", diskProtocol} {
		v := c.create("new-"+protocol, protocol)
		c.up(v)
		c.storage.call("csi.v1.Controller/ControllerExpandVolume", fmt.Sprintf(`{"volume_id":%q,"capacity_range":{"required_bytes":%d}}`, v.id, 96<<20))
		c.storage.call("csi.v1.Controller/CreateSnapshot", fmt.Sprintf(`{"source_volume_id":%q,"name":"s"}`, v.id))
		c.storage.call("csi.v1.Controller/DeleteSnapshot", fmt.Sprintf(`{"snapshot_id":"%s@s"}`, v.id))
		c.down(v)
		c.remove(v)
	}
}

func (c *cluster) plannedMove() {
	before := c.storage
	c.holdingLock(func() {
		c.follow(c.standby, "move-the-pool", 0)
		c.settle(c.standby)
	})
	if c.storage == before {
		c.t.Fatal("the pool has not moved")
	}
	if out := c.storage.sh("tarn ha setup --yes"); strings.Contains(out, "Write") || strings.Contains(out, "Create") || strings.Contains(out, "restart") {
		c.t.Errorf("a repeated setup changes the host:\n%s", out)
	}
	c.eventually(c.standby, "tarn check")
}

// holderLost cuts the power of the active host, and removes a node on the survivor. The other host must learn of that.
func (c *cluster) holderLost() {
	const access = "find /sys/kernel/config/target/iscsi -path '*/acls/*stolen' | grep ."
	c.activateFirst()
	w := c.joinWorker(c.first, c.node, "stolen")
	w.sh(w.tarn("directory"))
	v := c.createFor(w, "iscsi")
	c.holdingLock(func() {
		c.first.kill()
		c.takesOver()
	})
	c.second.sh(access)
	c.refuses(c.second, "tarn machines remove stolen --yes", "missed "+c.first.name)
	c.second.sh("! " + access)
	c.rejoin(c.first)
	c.eventually(c.first, "tarn machines list | grep 'stolen.*removed'")
	w.sh("! " + w.tarn("directory"))
	v.on = c.second
	c.remove(v)
	c.allAreHealthy()
}

func (c *cluster) number(text string) float64 {
	c.t.Helper()
	n, err := strconv.ParseFloat(text, 64)
	if err != nil {
		c.t.Fatal(err)
	}
	return n
}

const drbdPorts = "7790-7791"

// These are tables for nft(8).
const (
	dropAll  = "table inet cut { chain i { type filter hook input priority 0; iif != lo drop; }; chain o { type filter hook output priority 0; oif != lo drop; }; }"
	dropDRBD = "table inet cut { chain i { type filter hook input priority 0; tcp dport " + drbdPorts + " drop; tcp sport " + drbdPorts + " drop; }; }"
)

// cutLink stops the replication, and waits until the writers continue on one copy.
func (c *cluster) cutLink() {
	c.storage.sh("nft '" + dropDRBD + "'")
	c.eventually(c.standby, "{ tarn ha status || true; } | grep 'has missed writes'")
	c.undisturbed()
}

// shows expects a text on the status page and in the metrics of a host.
func (c *cluster) shows(g *guest, page, metric string) {
	c.t.Helper()
	c.eventually(g, fmt.Sprintf("busybox wget -qO- http://127.0.0.1:9805/ | grep %s && busybox wget -qO- http://127.0.0.1:9805/metrics | grep -Fx %s", quote(page), quote(metric)))
}

func (c *cluster) linkCut() {
	active := c.storage
	c.holdingLock(func() {
		c.cutLink()
		c.shows(active, "not redundant", `tarn_ha_current_copies{zpool="tank"} 1`)
		if out, err := active.try("tarn ha move"); err == nil {
			c.t.Fatalf("the pool was moved to a stale copy: %s", out)
		}
		active.sh("nft delete table inet cut")
		c.settle(active)
	})
	if c.storage != active {
		c.t.Error("the pool has moved")
	}
}

// refusesAlone waits until a host has fenced the other, and expects that it then leaves the pool alone.
func (c *cluster) refusesAlone(g *guest) {
	c.t.Helper()
	c.eventually(g, "crm_mon -1 | grep OFFLINE && grep cs:WFConnection /proc/drbd && crmadmin --status $(hostname) 2>&1 | grep S_IDLE")
	if out, err := g.try("drbdadm primary all"); err == nil || hasPool(g) {
		c.t.Fatalf("%s has become active with a stale copy: %s", g.name, out)
	}
	c.t.Log(g.sh("{ tarn ha status || true; } | tee /dev/stderr | grep 'no host serves the pool: .*may lack writes'"))
	c.shows(g, "may lack writes", `tarn_ha_active{zpool="tank"} 0`)
}

// staleHostAlone loses the standby host and then the active host. The standby host returns first.
func (c *cluster) staleHostAlone() {
	c.holdingLock(func() {
		c.standby.kill()
		c.eventually(c.storage, "{ tarn ha status || true; } | grep offline")
		c.undisturbed()
		c.storage.kill()
		c.standby.boot()
		c.refusesAlone(c.standby)
		c.rejoin(c.storage)
	})
}

func (c *cluster) sourceLostDuringResync() {
	c.holdingLock(func() {
		c.cutLink()
		c.standby.sh("drbdadm pause-sync all")
		c.storage.sh("nft delete table inet cut")
		c.eventually(c.standby, "grep cs:PausedSyncT /proc/drbd")
		c.storage.kill()
		c.refusesAlone(c.standby)
		c.standby.sh("drbdadm resume-sync all")
		c.rejoin(c.storage)
	})
}

// selfFence breaks the active host. It must reset itself before the other host imports the pool.
func (c *cluster) selfFence(script string) {
	c.holdingLock(func() {
		c.storage.sh(script)
		c.awaitReset(c.storage)
		if hasPool(c.standby) {
			c.t.Fatal("the pool was imported before the old host was reset")
		}
		c.storage, c.standby = c.standby, c.storage
	})
	c.rejoin(c.standby)
}

func (c *cluster) networkLoss() { c.selfFence("nft '" + dropAll + "'") }

func (c *cluster) witnessLost() {
	active := c.storage
	c.holdingLock(func() {
		c.node.sh("systemctl stop corosync-qnetd")
		c.eventually(active, "{ tarn check || true; } | grep 'FAIL.*ha witness'")
		c.undisturbed()
		c.node.sh("systemctl start corosync-qnetd")
		c.eventually(active, "tarn check")
	})
	if c.settle(active); c.storage != active {
		c.t.Error("the pool has moved")
	}
}

// daemonRestart keeps the daemon down until the resource agent has missed it.
func (c *cluster) daemonRestart() {
	active := c.storage
	c.holdingLock(func() {
		active.sh("systemctl stop tarn")
		c.eventually(active, "pgrep -f 'tarn ha agent monito[r]'")
		active.sh("systemctl start tarn")
		c.eventually(active, "! pgrep -f 'tarn ha agent monito[r]'")
	})
	if c.settle(active); c.storage != active {
		c.t.Error("the pool has moved")
	}
}

// movesAfter damages the active host. The pool must leave that host, which must keep running.
func (c *cluster) movesAfter(script string) {
	c.holdingLock(func() {
		c.storage.sh(script)
		c.storage, c.standby = c.standby, c.storage
		c.eventually(c.storage, "test -d /proc/spl/kstat/zfs/tank")
		if hasPool(c.standby) {
			c.t.Fatal("both hosts have the pool")
		}
	})
}

func (c *cluster) serverStops() {
	c.movesAfter("crm_attribute --name tarn-last-fault --delete; systemctl stop nfs-server")
	c.storage.sh("crm_resource --cleanup") // Pacemaker would avoid the other host for five minutes
	c.settle(c.storage)
}

// diskFails detaches a disk, as DRBD does after an I/O error.
func (c *cluster) diskFails() {
	c.movesAfter("drbdadm detach --force tank-1")
	c.eventually(c.storage, "{ tarn ha status || true; } | grep 'disk failed'")
	c.standby.sh("drbdadm attach tank-1")
	c.settle(c.storage)
}

// idleNode moves the pool while the node's only use of NFS is a lock. The server's grace period must
// end before the node would renew its lease.
func (c *cluster) idleNode() {
	nfs := c.volumes[3]
	c.verify(nfs)
	c.ask("lock", lockFile)
	c.follow(c.storage, "move-the-pool", 0)
	c.storage, c.standby = c.standby, c.storage
	c.storage.sh("timeout 10 bash -c 'until grep -q Y /proc/fs/nfsd/v4_end_grace; do sleep 1; done'")
	if !c.lockSurvived() {
		c.t.Error("the NFS lock is lost")
	}
	c.ask("start", nfs.path)
	c.settle(c.storage)
}

// verifyRecords reads the records from both hosts, and scrubs the pool on both.
func (c *cluster) verifyRecords() {
	var checksums string
	for _, v := range c.volumes {
		checksums += fmt.Sprintf("dd if=%s iflag=direct bs=%dK count=1 status=none | cksum\n", v.path, 4*c.verify(v))
	}
	before := c.node.sh(checksums)
	c.readBothCopies()
	if after := c.node.sh(checksums); after != before {
		c.t.Fatalf("the other host has other records:\n%s\nwant:\n%s", after, before)
	}
	fmt.Printf("failover: %d records verified, none lost, no I/O error, no remount, no lock lost\n", c.records)
}
