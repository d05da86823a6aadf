//go:build vm

package machines

import (
	"strings"
)

// This file replays the incidents and mistakes that operators of such clusters report. A reset ends a
// guest, so each later command there shows that the host was not reset.

// refuses waits until a command fails with a text.
func (c *cluster) refuses(g *guest, command, text string) {
	c.t.Helper()
	c.eventually(g, "if out=$("+command+` 2>&1); then exit 1; fi; tee /dev/stderr <<<"$out" | grep `+quote(text))
}

// takesOver waits until the standby serves the writers.
func (c *cluster) takesOver() {
	c.t.Helper()
	c.storage, c.standby = c.standby, c.storage
	c.eventually(c.storage, "crm_mon -1r | grep \"tarn-pool.*Started $(hostname)\"")
	c.undisturbed()
}

// activeLeads moves the pool to Pacemaker's designated controller, or away from it.
func (c *cluster) activeLeads(wanted bool) {
	c.t.Helper()
	if strings.Contains(c.storage.sh("crm_mon -1 | grep 'Current DC'"), c.storage.name) != wanted {
		c.move()
	}
}

// pausedHost pauses the active host with its watchdog, and resumes it after the takeover.
func (c *cluster) pausedHost(leads bool) {
	const stops = "journalctl -q -b -t tarn-ha | grep -c 'draining the pool' || true"
	c.activeLeads(leads)
	old := c.storage
	// This writer leaves a mark if a write succeeds that began after the takeover.
	old.sh(`setsid -f bash -c 'until ls /mnt/setup | grep -q resumed; do sleep 0.5; done
dd if=/dev/urandom of=/tank/late bs=4k count=1 conv=fsync && mkdir /mnt/setup/acknowledged' &>/dev/null </dev/null`)
	old.must(old.machine().Pause(c.t.Context()))
	c.takesOver()
	before := c.storage.sh("mkdir /mnt/setup/resumed; " + stops)
	old.must(old.machine().Resume(c.t.Context()))
	c.awaitReset(old)
	c.rejoin(old)
	if files := c.storage.sh("rmdir /mnt/setup/resumed; ls /mnt/setup"); strings.Contains(files, "acknowledged") {
		c.t.Error("the old host has acknowledged a write")
	}
	if c.storage == old || c.storage.sh(stops) != before {
		c.t.Error("the old host has stopped its successor")
	}
}

// typos loses the active host while the files of both hosts are broken. That host then boots with them.
func (c *cluster) typos() {
	const files = " /etc/tarn/tarn.yaml /etc/tarn/ha.yaml /etc/drbd.d/global_common.conf /etc/drbd.d/tarn-tank.res"
	c.onEach("echo 'httpAdress: 1' | tee -a"+files+"; sync"+files+"; systemctl restart tarn", c.first, c.second)
	c.eventually(c.storage, "[ $(tarn ha status 2>&1 | grep -c 'warning.*last working') = 4 ]")
	c.monitorPasses()
	c.storage.kill()
	c.rejoin(c.storage)
	c.onEach("sed -i /httpAdress/d"+files+"; sync"+files+" /etc; systemctl restart tarn", c.first, c.second)
	c.settle(c.storage)
}

func (c *cluster) monitorPasses() {
	c.t.Helper()
	c.storage.sh("OCF_RESKEY_pool=tank /usr/lib/ocf/resource.d/tarn/pool monitor")
}

// brokenUnit moves the pool away from a host whose daemon cannot start.
func (c *cluster) brokenUnit() {
	c.holdingLock(func() {
		c.storage.sh("echo TARN_ARGS=--typo >/etc/tarn/tarn.env; systemctl restart tarn; tarn ha move; rm /etc/tarn/tarn.env; sync /etc/tarn")
		c.storage.sh("systemctl is-active tarn-spare; systemctl restart tarn; ! systemctl is-active tarn-spare")
		c.settle(c.storage)
	})
}

// unitStops stops or restarts a unit of the active host, as Debian's packages do in an upgrade.
func (c *cluster) unitStops(command string) {
	c.activeLeads(false)
	c.holdingLock(func() {
		c.storage.sh("systemctl " + command)
		c.takesOver()
		if strings.HasPrefix(command, "stop") {
			c.standby.sh("systemctl start pacemaker")
		}
		c.settle(c.storage)
	})
}

// shellInPool also keeps the import from mounting the NFS server's records.
func (c *cluster) shellInPool() {
	c.holdingLock(func() {
		c.storage.sh("zfs set canmount=noauto tank/tarn-nfs; systemd-run --unit shell --collect --working-directory /tank --service-type exec sleep infinity")
		if _, err := c.storage.try("tarn ha move"); err == nil || !strings.Contains(err.Error(), "sleep (PID") {
			c.t.Fatalf("the move does not name the process: %v", err)
		}
		c.storage.sh("crm_standby --update on")
		c.takesOver()
		c.standby.sh("journalctl -q -t tarn-ha | grep 'ended a user.*sleep'; crm_standby --update off")
		c.settle(c.storage)
	})
}

// administration takes steps that must not even move the pool.
func (c *cluster) administration() {
	active := c.storage
	c.refuses(active, "dpkg --remove tarn", "Pacemaker needs Tarn")
	active.sh(installPackage)
	c.standby.sh("systemctl stop corosync-qdevice || true") // systemd can start it again before the command ends
	c.eventually(c.standby, "systemctl is-active corosync-qdevice")
	for _, step := range []struct{ change, problem, undo string }{
		{"systemctl mask --runtime --now corosync-qdevice", "lacks the vote", "systemctl unmask --runtime corosync-qdevice; systemctl start corosync-qdevice"},
		{"crm_attribute --node $(hostname) --name maintenance --update on", "is in maintenance mode", "crm_attribute --node $(hostname) --name maintenance --delete"},
		{"crm_resource -r tarn-pool --meta -p is-managed -v false", "does not manage", "crm_resource -r tarn-pool --meta -d is-managed"},
		{"systemctl stop tarn", "Tarn does not answer", "systemctl start tarn"},
		{"systemctl stop tarn-kms; systemctl restart tarn", "cannot use KMS", "systemctl start tarn-kms"},
	} {
		c.standby.sh(step.change)
		c.refuses(active, "tarn ha status", step.problem)
		c.standby.sh(step.undo)
	}
	c.undisturbed()
	if c.settle(active); c.storage != active {
		c.t.Error("the pool has moved")
	}
}

// unfitStandby takes ZFS from the standby, as a kernel upgrade can, and then stops the active NFS server.
func (c *cluster) unfitStandby() {
	active := c.storage
	c.standby.sh(`mkdir -p /run/modprobe.d; echo 'install zfs /bin/false' >/run/modprobe.d/no-zfs.conf
systemctl stop tarn; rmmod zfs; systemctl start tarn`)
	c.refuses(active, "tarn ha move", "has no ZFS module")
	active.sh("systemctl stop nfs-server")
	c.undisturbed()
	active.sh("journalctl -q -t tarn-ha | grep 'the pool stays.*no ZFS module'")
	c.standby.sh("rm /run/modprobe.d/no-zfs.conf; modprobe zfs")
	if c.settle(active); c.storage != active {
		c.t.Error("the pool has moved")
	}
}

// daemonHangs expects that the resource agent restarts the daemon in place.
func (c *cluster) daemonHangs() {
	active := c.storage
	pid := active.sh("systemctl kill --signal=STOP tarn; systemctl show --value --property MainPID tarn")
	c.eventually(active, "test ! -d /proc/"+pid)
	c.undisturbed()
	if c.settle(active); c.storage != active {
		c.t.Error("the pool has moved")
	}
}

// peerLostDuringImport loses the old host of a move while the new host starts the pool.
func (c *cluster) peerLostDuringImport() {
	c.activeLeads(false)
	c.standby.sh("systemd-run --unit slow --collect flock /run/tarn/ha-arrival.lock sleep infinity; systemd-run tarn ha move")
	c.eventually(c.standby, "pgrep -f 'tarn ha agent star[t]'")
	c.storage.kill()
	c.standby.sh("systemctl stop slow")
	c.takesOver()
	c.rejoin(c.standby)
}

func (c *cluster) hungPool() {
	c.storage.must(c.storage.machine().PauseDisks(c.t.Context()))
	c.takesOver()
	c.standby.kill() // after the reset, QEMU waits for the hung disks
	c.rejoin(c.standby)
	// The survivor always logs the failed stop. It logs the failed monitor only if it was the designated controller.
	c.t.Log(c.storage.sh("journalctl -q -b -u pacemaker | grep 'because it hangs'"))
}

// exportsFail fills the disk with the export files, first on the new host and then on both.
func (c *cluster) exportsFail() {
	const fill = "mkdir -p /etc/exports.d; mount -t tmpfs -o nr_inodes=1 full /etc/exports.d"
	first := c.storage
	c.standby.sh("crm_attribute --name tarn-last-fault --delete; " + fill + "; systemd-run tarn ha move")
	c.refuses(first, "tarn ha status", "tank.nfs is not served")
	first.sh(fill)
	c.eventually(first, "test -d /proc/spl/kstat/zfs/tank")
	first.sh("crm_resource --cleanup") // only the fault's record now keeps the pool here
	c.eventually(first, "journalctl -q -t tarn-ha | grep 'the fault has followed'")
	c.continues(c.volumes[:3]...)
	c.onEach("umount /etc/exports.d", c.first, c.second)
	c.undisturbed()
	if c.settle(first); c.storage != first {
		c.t.Error("the pool has moved again")
	}
}

// switchReboot takes the network from both hosts, which reset. They boot before their addresses return.
func (c *cluster) switchReboot() {
	const unplug = "ip -4 address save scope global >/run/addresses; ip -4 address flush scope global"
	c.onEach(unplug, c.first, c.second)
	c.awaitReset(c.first)
	c.awaitReset(c.second)
	c.bootAll(c.first, c.second)
	c.onEach(unplug+"; systemctl restart tarn", c.first, c.second)
	c.refuses(c.first, "tarn ha status", "no quorum")
	c.refuses(c.second, "tarn ha status", "no quorum")
	c.onEach("ip address restore </run/addresses", c.first, c.second)
	if c.settle(c.first); c.storage == c.first { // its address comes first, which would hide a report with both
		c.move()
	}
	c.undisturbed()
}

// fullPool needs stopped writers.
func (c *cluster) fullPool() {
	// ZFS writes its last megabytes very slowly, so a reservation takes them.
	c.storage.sh("zfs create -o compression=off tank/filler")
	c.eventually(c.storage, "zfs set refreservation=$(zfs get -Hpo value available tank) tank")
	c.refuses(c.storage, "dd if=/dev/zero of=/tank/filler/zeros bs=1M", "No space left")
	c.monitorPasses()
	c.move()
	c.storage.sh("zfs destroy tank/filler; zfs set refreservation=none tank")
}
