//go:build vm

package failover

import (
	"strings"

	"github.com/tarn-csi/tarn/test/lab"
)

// This file replays the incidents and mistakes that operators of such clusters report. A reset ends a
// guest, so each later command there shows that the host was not reset.

// activeLeads moves the pool to Pacemaker's designated controller, or away from it.
func (c *cluster) activeLeads(wanted bool) {
	c.T.Helper()
	if strings.Contains(c.Storage.Sh("crm_mon -1 | grep 'Current DC'"), c.Storage.Name) != wanted {
		c.Move()
	}
}

// pausedHost pauses the active host with its watchdog, and resumes it after the takeover.
func (c *cluster) pausedHost(leads bool) {
	const stops = "journalctl -q -b -t tarn-ha | grep -c 'draining the pool' || true"
	c.activeLeads(leads)
	old := c.Storage
	// This writer leaves a mark if a write succeeds that began after the takeover.
	old.Sh(`setsid -f bash -c 'until ls /mnt/setup | grep -q resumed; do sleep 0.5; done
dd if=/dev/urandom of=/tank/late bs=4k count=1 conv=fsync && mkdir /mnt/setup/acknowledged' &>/dev/null </dev/null`)
	old.Must(old.Machine().Pause(c.T.Context()))
	c.TakesOver()
	before := c.Storage.Sh("mkdir /mnt/setup/resumed; " + stops)
	old.Must(old.Machine().Resume(c.T.Context()))
	c.awaitReset(old)
	c.Rejoin(old)
	if files := c.Storage.Sh("rmdir /mnt/setup/resumed; ls /mnt/setup"); strings.Contains(files, "acknowledged") {
		c.T.Error("the old host has acknowledged a write")
	}
	if c.Storage == old || c.Storage.Sh(stops) != before {
		c.T.Error("the old host has stopped its successor")
	}
}

// typos loses the active host while the files of both hosts are broken. That host then boots with them.
func (c *cluster) typos() {
	const files = " /etc/tarn/tarn.yaml /etc/tarn/ha.yaml /etc/drbd.d/global_common.conf /etc/drbd.d/tarn-tank.res"
	c.OnEach("echo 'httpAdress: 1' | tee -a"+files+"; sync"+files+"; systemctl restart tarn", c.First, c.Second)
	c.Eventually(c.Storage, "[ $(tarn ha status 2>&1 | grep -c 'warning.*last working') = 4 ]")
	c.monitorPasses()
	c.Storage.Kill()
	c.Rejoin(c.Storage)
	c.OnEach("sed -i /httpAdress/d"+files+"; sync"+files+" /etc; systemctl restart tarn", c.First, c.Second)
	c.Settle(c.Storage)
}

func (c *cluster) monitorPasses() {
	c.T.Helper()
	c.Storage.Sh("OCF_RESKEY_pool=tank /usr/lib/ocf/resource.d/tarn/pool monitor")
}

// brokenUnit moves the pool away from a host whose daemon cannot start.
func (c *cluster) brokenUnit() {
	c.HoldingLock(func() {
		c.Storage.Sh("echo TARN_ARGS=--typo >/etc/tarn/tarn.env; systemctl restart tarn; tarn ha move; rm /etc/tarn/tarn.env; sync /etc/tarn")
		c.Storage.Sh("systemctl is-active tarn-spare; systemctl restart tarn; ! systemctl is-active tarn-spare")
		c.Settle(c.Storage)
	})
}

// unitStops stops or restarts a unit of the active host, as Debian's packages do in an upgrade.
func (c *cluster) unitStops(command string) {
	c.activeLeads(false)
	c.HoldingLock(func() {
		c.Storage.Sh("systemctl " + command)
		c.TakesOver()
		if strings.HasPrefix(command, "stop") {
			c.Standby.Sh("systemctl start pacemaker")
		}
		c.Settle(c.Storage)
	})
}

// shellInPool also keeps the import from mounting the NFS server's records.
func (c *cluster) shellInPool() {
	c.HoldingLock(func() {
		c.Storage.Sh("zfs set canmount=noauto tank/tarn-nfs; systemd-run --unit shell --collect --working-directory /tank --service-type exec sleep infinity")
		if _, err := c.Storage.Try("tarn ha move"); err == nil || !strings.Contains(err.Error(), "sleep (PID") {
			c.T.Fatalf("the move does not name the process: %v", err)
		}
		c.Storage.Sh("crm_standby --update on")
		c.TakesOver()
		c.Standby.Sh("journalctl -q -t tarn-ha | grep 'ended a user.*sleep'; crm_standby --update off")
		c.Settle(c.Storage)
	})
}

// administration takes steps that must not even move the pool.
func (c *cluster) administration() {
	active := c.Storage
	c.EventuallyRefuses(active, "dpkg --remove tarn", "Pacemaker needs Tarn")
	active.Sh(lab.InstallPackage)
	c.Standby.Sh("systemctl stop corosync-qdevice || true") // systemd can start it again before the command ends
	c.Eventually(c.Standby, "systemctl is-active corosync-qdevice")
	for _, step := range []struct{ change, problem, undo string }{
		{"systemctl mask --runtime --now corosync-qdevice", "lacks the vote", "systemctl unmask --runtime corosync-qdevice; systemctl start corosync-qdevice"},
		{"crm_attribute --node $(hostname) --name maintenance --update on", "is in maintenance mode", "crm_attribute --node $(hostname) --name maintenance --delete"},
		{"crm_resource -r tarn-pool --meta -p is-managed -v false", "does not manage", "crm_resource -r tarn-pool --meta -d is-managed"},
		{"systemctl stop tarn", "Tarn does not answer", "systemctl start tarn"},
		{"systemctl stop tarn-kms; systemctl restart tarn", "cannot use KMS", "systemctl start tarn-kms"},
	} {
		c.Standby.Sh(step.change)
		c.EventuallyRefuses(active, "tarn ha status", step.problem)
		c.Standby.Sh(step.undo)
	}
	c.Undisturbed()
	if c.Settle(active); c.Storage != active {
		c.T.Error("the pool has moved")
	}
}

// unfitStandby takes ZFS from the standby, as a kernel upgrade can, and then stops the active NFS server.
func (c *cluster) unfitStandby() {
	active := c.Storage
	c.Standby.Sh(`mkdir -p /run/modprobe.d; echo 'install zfs /bin/false' >/run/modprobe.d/no-zfs.conf
systemctl stop tarn; rmmod zfs; systemctl start tarn`)
	c.EventuallyRefuses(active, "tarn ha move", "has no ZFS module")
	active.Sh("systemctl stop nfs-server")
	c.Undisturbed()
	active.Sh("journalctl -q -t tarn-ha | grep 'the pool stays.*no ZFS module'")
	c.Standby.Sh("rm /run/modprobe.d/no-zfs.conf; modprobe zfs")
	if c.Settle(active); c.Storage != active {
		c.T.Error("the pool has moved")
	}
}

// daemonHangs expects that the resource agent restarts the daemon in place.
func (c *cluster) daemonHangs() {
	active := c.Storage
	pid := active.Sh("systemctl kill --signal=STOP tarn; systemctl show --value --property MainPID tarn")
	c.Eventually(active, "test ! -d /proc/"+pid)
	c.Undisturbed()
	if c.Settle(active); c.Storage != active {
		c.T.Error("the pool has moved")
	}
}

// peerLostDuringImport loses the old host of a move while the new host starts the pool.
func (c *cluster) peerLostDuringImport() {
	c.activeLeads(false)
	c.Standby.Sh("systemd-run --unit slow --collect flock /run/tarn/ha-arrival.lock sleep infinity; systemd-run tarn ha move")
	c.Eventually(c.Standby, "pgrep -f 'tarn ha agent star[t]'")
	c.Storage.Kill()
	c.Standby.Sh("systemctl stop slow")
	c.TakesOver()
	c.Rejoin(c.Standby)
}

func (c *cluster) hungPool() {
	c.Storage.Must(c.Storage.Machine().PauseDisks(c.T.Context()))
	c.TakesOver()
	c.Standby.Kill() // after the reset, QEMU waits for the hung disks
	c.Rejoin(c.Standby)
	// The survivor always logs the failed stop. It logs the failed monitor only if it was the designated controller.
	c.T.Log(c.Storage.Sh("journalctl -q -b -u pacemaker | grep 'because it hangs'"))
}

// exportsFail fills the disk with the export files, first on the new host and then on both.
func (c *cluster) exportsFail() {
	const fill = "mkdir -p /etc/exports.d; mount -t tmpfs -o nr_inodes=1 full /etc/exports.d"
	first := c.Storage
	c.Standby.Sh("crm_attribute --name tarn-last-fault --delete; " + fill + "; systemd-run tarn ha move")
	c.EventuallyRefuses(first, "tarn ha status", "tank.nfs is not served")
	first.Sh(fill)
	c.Eventually(first, "test -d /proc/spl/kstat/zfs/tank")
	first.Sh("crm_resource --cleanup") // only the fault's record now keeps the pool here
	c.Eventually(first, "journalctl -q -t tarn-ha | grep 'the fault has followed'")
	c.Continues(c.Volumes[:3]...)
	c.OnEach("umount /etc/exports.d", c.First, c.Second)
	c.Undisturbed()
	if c.Settle(first); c.Storage != first {
		c.T.Error("the pool has moved again")
	}
}

// switchReboot takes the network from both hosts, which reset. They boot before their addresses return.
func (c *cluster) switchReboot() {
	const unplug = "ip -4 address save scope global >/run/addresses; ip -4 address flush scope global"
	c.OnEach(unplug, c.First, c.Second)
	c.awaitReset(c.First)
	c.awaitReset(c.Second)
	c.BootAll(c.First, c.Second)
	c.OnEach(unplug+"; systemctl restart tarn", c.First, c.Second)
	c.EventuallyRefuses(c.First, "tarn ha status", "no quorum")
	c.EventuallyRefuses(c.Second, "tarn ha status", "no quorum")
	c.OnEach("ip address restore </run/addresses", c.First, c.Second)
	if c.Settle(c.First); c.Storage == c.First { // its address comes first, which would hide a report with both
		c.Move()
	}
	c.Undisturbed()
}

// fullPool needs stopped writers.
func (c *cluster) fullPool() {
	// ZFS writes its last megabytes very slowly, so a reservation takes them.
	c.Storage.Sh("zfs create -o compression=off tank/filler")
	c.Eventually(c.Storage, "zfs set refreservation=$(zfs get -Hpo value available tank) tank")
	c.EventuallyRefuses(c.Storage, "dd if=/dev/zero of=/tank/filler/zeros bs=1M", "No space left")
	c.monitorPasses()
	c.Move()
	c.Storage.Sh("zfs destroy tank/filler; zfs set refreservation=none tank")
}
