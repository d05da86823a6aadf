//go:build vm

package machines

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// listed is two hosts and a node with systemd, which are set up by the list of hosts and by tokens.
type listed struct{ *copies }

// TestJoin adds a host under running writers, and follows the pages on machines and replication.
func TestJoin(t *testing.T) {
	c := listed{describeCopies(t)}
	c.adaptNames()
	c.playScenarios(c.setUp, []scenario{
		{"AddHost", c.addHost},
		{"Migration", func() { c.follow(c.first, "migrate", 0); c.hasMoved() }},
		{"Removal", c.removal},
		{"Standby", c.keepStandby},
		{"Records", c.verifyFilesystems},
		{"LostCA", c.lostCA},
	})
}

// installWithPools boots all machines with systemd, runs the installer, and creates an empty ZFS pool on each host.
func (c *copies) installWithPools() {
	c.emptyRoot = c.node.cached("systemd-root")
	for _, g := range c.guests() {
		c.writeRoot(g, "")
		g.flags = append(g.flags, "--root", c.rootFile(g))
	}
	c.install()
	c.first.sh("modprobe zfs; zpool create tank /dev/disk/by-id/virtio-disk0")
	c.second.sh("modprobe zfs; zpool create vault /dev/disk/by-id/virtio-disk0")
}

func (c listed) setUp() {
	c.installer = installTarn
	c.installWithPools()
	c.first.sh(startKMS)
	c.canEncrypt = !strings.HasPrefix(c.first.sh("cat /sys/module/zfs/version"), "2.1.")
	lines := c.lines("machines.md#set-up-the-first-host", 0)
	c.first.write(configFile, append(lines[:len(lines)-1], kmsSetting)...)
	c.follow(c.first, "machines.md#set-up-the-first-host", 1)
	c.inviteNode(c.first)
	c.useCopiedVolumes()
}

// inviteNode joins the node, and starts the workload there.
func (c *cluster) inviteNode(holder *guest) {
	c.follow(holder, "machines.md#invite-a-node", 0)
	c.startWorkload()
}

// changeList gives the first host the list from the chart's values in a section.
func (c listed) changeList(section string) {
	values := c.lines(section, 0)
	list := strings.NewReplacer("inCluster: true, ", "", "big/", "vault/").Replace(strings.Join(values[slices.Index(values, "hosts:"):], "\n"))
	c.first.write(configFile, "mode: controller", kmsSetting, list)
	c.first.sh("systemctl restart tarn")
}

func (c listed) addHost() {
	c.changeList("set-up")
	c.follow(c.first, "machines.md#invite-a-host", 0)
	const keys = "cksum /etc/tarn/kms.keys /var/lib/tarn/master.key; systemctl is-active tarn-kms"
	if c.first.sh(keys) != c.second.sh(keys) {
		c.t.Error("the hosts have different keys")
	}
	c.refuses(c.second, "tarn machines list", "CA")
	c.eventually(c.first, c.migration()+" --dry-run")
	c.undisturbed()
}

// worker is a further node. It shares a guest with another daemon, because a network has only three guests.
type worker struct {
	*guest
	id, dir string
}

// joinWorker joins a worker, and does not start it.
func (c *cluster) joinWorker(holder, on *guest, name string) worker {
	w := worker{on, name + "@" + c.addressOf(on), "/run/" + name}
	on.write(w.dir+".yaml", "stateDir: "+w.dir, "runDir: "+w.dir+"/run", "endpoint: "+w.endpoint())
	token := holder.sh("tarn machines invite " + name + " --role node --at " + c.addressOf(on) + ":9812")
	on.sh(w.tarn("join --start=false " + token))
	return w
}

func (w worker) tarn(args string) string { return "tarn " + args + " --config " + w.dir + ".yaml" }

func (w worker) endpoint() string { return "unix://" + w.dir + "/csi.sock" }

func (w worker) serve() {
	w.sh("systemctl start iscsid; systemd-run " + w.tarn("serve"))
	waitReady(w.t, w.guest, w.endpoint())
}

func (w worker) publication(v *volume) (method, request string) {
	return "csi.v1.Controller/ControllerPublishVolume", fmt.Sprintf(`{"volume_id":%q,"node_id":%q,"volume_capability":%s}`, v.id, w.id, capability)
}

// stage mounts a volume, and returns the path of a file in it.
func (w worker) stage(v *volume) string {
	w.sh("mkdir -p /mnt/" + v.name + "/staging")
	method, request := v.stage()
	w.callAt(w.endpoint(), method, request)
	return "/mnt/" + v.name + "/staging/log"
}

// createFor creates a volume on the active host, and publishes it to a worker.
func (c *cluster) createFor(w worker, protocol string) *volume {
	return (&pair{t: c.t, nodeID: w.id}).createOn(&volume{on: c.storage, name: "stolen-" + protocol}, protocol)
}

// removal locks out a node that has joined after the migration.
func (c listed) removal() {
	w := c.joinWorker(c.first, c.first, "stolen")
	w.serve()
	nfs, disk := c.createFor(w, "nfs"), c.createFor(w, "iscsi")
	files := []usedVolume{{volume: nfs, path: w.stage(nfs)}, {volume: disk, path: w.stage(disk)}}
	for _, v := range files {
		w.sh(stamp(v, "permitted"))
	}
	c.t.Log(c.first.sh("tarn machines remove stolen --yes; tarn machines list"))
	// An NFS write fails. An iSCSI write waits while the target refuses each login.
	w.start("bash", "-c", stamp(files[1], "forbidden"))
	c.refuses(w.guest, stamp(files[0], "forbidden"))
	c.eventually(c.second, "dmesg | grep -E 'Unable to locate Target|not authorized to access'")
	c.refuses(w.guest, w.tarn("directory"))
	c.refuses(c.first, "tarn machines invite stolen --role node --at "+storageAddress, "removed")
	method, request := w.publication(nfs)
	c.refuses(c.second, "bin/csi-call "+method+" "+quote(request), "removed")
	c.undisturbed()
	if got := c.second.sh("grep -ahoE 'permitted|forbidden' /tank/csi/stolen-nfs/log /dev/zvol/vault/csi/stolen-iscsi"); got != "permitted\npermitted" {
		c.t.Errorf("the volumes of the removed node hold %q", got)
	}
	// A boot ends the waiting write, and shows that the CA has stored the removal.
	c.first.kill()
	c.first.boot()
	c.first.sh(awaitBoot + "zpool list tank || zpool import tank")
	c.eventually(c.first, "tarn machines list | grep 'stolen.*removed'")
}

// keepStandby changes only the first host's list. The second host is active, and must start its rounds.
func (c listed) keepStandby() {
	c.changeList("keep-a-standby")
	c.eventually(c.second, "tarn pool sync tank")
	c.eventually(c.second, c.migration()+" --dry-run")
	c.follow(c.second, "the-way-back", 0)
	c.hasMoved()
	c.follow(c.first, "keep-a-standby", 1)
	c.allAreHealthy()
}

// allAreHealthy accepts only the warnings that the guests cause.
func (c *cluster) allAreHealthy() {
	for _, g := range c.guests() {
		c.eventually(g, `tarn check | tee /run/findings; ! grep -E ^WARN /run/findings | grep -vE '^WARN +(clock|lvm|nfs groups) |softdog' >&2`)
	}
}

// lostCA loses the first host with the pool and the CA. A new node then reads the promoted copy.
func (c listed) lostCA() {
	volumes := []usedVolume{c.volumes[1], c.volumes[3]}
	for _, v := range volumes {
		c.node.sh(stamp(v, "copied"))
		c.detach(v)
	}
	c.first.sh("tarn pool sync tank; cd /mnt/setup; mcookie >passphrase; tarn keys save <passphrase >tarn-keys.age; sync -f /mnt/setup")
	c.first.kill()
	c.follow(c.second, "promote-the-standby", 0)
	c.storage, c.standby = c.second, c.first
	c.enter(c.second, "cd /mnt/setup; "+c.lines("recovery.md#move-the-ca", 0)[0])
	c.second.sh("tarn machines list | tee /dev/stderr | grep 'stolen.*removed'")
	w := c.joinWorker(c.second, c.second, "late")
	w.serve()
	c.eventually(c.node, "tarn check")
	for _, v := range volumes {
		v.info = field(c.t, c.second.call(w.publication(v.volume)), "publish_context")
		w.sh("head -n 1 " + w.stage(v.volume) + " | grep -x copied")
	}
	c.callsWork()
}
