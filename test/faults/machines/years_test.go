//go:build vm

package machines

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// The node also runs the S3 server. Its files are in the shared directory, which outlasts all machines.
const (
	bucketServer = nodeAddress + ":8000"
	serveBucket  = "mkdir -p /mnt/setup/offsite/tarn-backups; systemd-run /mnt/restic-*/rclone serve s3 --config '' --etag-hash '' --addr " + bucketServer +
		" --auth-key replace-with-your-key,replace-with-its-secret /mnt/setup/offsite"
)

// years is an installation without Kubernetes whose only workload is a database on an encrypted disk.
// The test makes the CSI calls of an orchestrator, and takes all other steps from the manual.
type years struct {
	*copies
	db   database
	disk usedVolume
	// saved holds the transactions from before the last round or backup.
	saved history
}

// TestYears follows one installation from version 0.3.0 to its restore after the loss of all machines.
func TestYears(t *testing.T) {
	y := &years{copies: describeCopies(t)}
	y.adaptNames("worker-1", y.node.name, "big/", "vault/", "https://s3.example.com", "http://"+bucketServer)
	y.playScenarios(y.installReleased, []scenario{
		{"Upgrade", func() { y.underLoad(y.upgrade) }},
		{"Protect", func() { y.underLoad(y.protect) }},
		{"AddHost", func() { y.underLoad(y.addHost); y.restartOnce() }},
		{"Migration", func() { y.underLoad(y.migrate) }},
		{"Standby", func() { y.underLoad(y.keepStandby) }},
		{"Promotion", y.promote},
		{"Backup", func() { y.underLoad(y.backUp) }},
		{"Restore", y.restoreEverything},
	})
}

// underLoad runs a step that must not interrupt the database.
func (y *years) underLoad(step func()) {
	before := y.db.advance()
	step()
	y.db.advance()
	y.db.wantIntact(before)
	y.undisturbed()
}

func (y *years) installReleased() {
	y.emptyRoot, y.installer = y.node.cached("systemd-root"), installReleasedTarn
	y.node.flags = append(y.node.flags, "--share", y.node.cached("postgres"))
	for _, g := range y.guests() {
		g.shareBackupTools()
		g.flags = append(g.flags, "--root", y.rootFile(g))
	}
	y.installOneHost()
	y.disk = usedVolume{volume: &volume{on: y.first, name: "encrypted", id: "tank/encrypted"}, capability: capability, path: "/mnt/encrypted/target/pg"}
	y.first.call("csi.v1.Controller/CreateVolume", fmt.Sprintf(`{"name":%q,"capacity_range":{"required_bytes":%d},"volume_capabilities":[%s],"parameters":{
"protocol":"iscsi","encryption":"on","mode":"0777","csi.storage.k8s.io/pvc/namespace":"shop","csi.storage.k8s.io/pvc/name":"db"}}`, y.disk.name, 128<<20, capability))
	y.attachDisk()
	y.db = database{&y.cluster, y.disk.path}
	y.db.create()
}

// installOneHost gives the first host and the node empty disks, and installs Tarn. Flags answer the questions of `tarn init`.
func (y *years) installOneHost() {
	for _, g := range []*guest{y.first, y.node} {
		y.writeRoot(g, "")
	}
	y.bootAll(y.first, y.node)
	y.onEach(y.installer, y.first, y.node)
	y.node.sh(serveBucket)

	y.first.sh("modprobe zfs; zpool create tank /dev/disk/by-id/virtio-disk0")
	y.follow(y.first, "kms.md#with-systemd", 0)
	y.addSettings(y.first, kmsSetting)
	y.enter(y.first, y.lines("install.md#without-kubernetes", 1)[0]+" --mode controller --yes")

	y.enter(y.first, "HOME=/root; "+y.lines("install.md#add-nodes", 0)[0])
	y.enter(y.first, "cat /root/"+y.node.name+".key | ssh "+y.node.name+" install -D -m 600 /dev/stdin /var/lib/tarn/node.key")
	y.enter(y.node, "tarn init --mode node --address "+storageAddress)
	y.nodeID = field(y.t, y.node.call("csi.v1.Node/NodeGetInfo", "{}"), "node_id")
}

func (y *years) addSettings(g *guest, lines ...string) {
	g.sh("echo " + quote(strings.Join(lines, "\n")) + " >>" + configFile + "; sync " + configFile)
}

func (y *years) attachDisk() {
	y.disk.on = y.storage
	y.attach(y.disk)
	y.identity = y.mountsAndDisks()
}

func (y *years) stopDatabase() {
	y.db.stop()
	y.detach(y.disk)
}

// startDatabase returns the transactions that the database has found on its volume.
func (y *years) startDatabase(promised history) history {
	y.attachDisk()
	y.db.start()
	y.db.wantIntact(promised)
	found := y.db.committed()
	y.db.startLoad()
	return found
}

func (y *years) upgrade() {
	y.upgradePackage(y.first)
	y.upgradePackage(y.node)
	y.follow(y.first, "upgrade.md#protect-the-attached-disks", 0)
	y.first.sh("zfs get -Ho value sync tank/csi/encrypted | grep -x always")
	y.installer = installTarn
}

func (y *years) configureTarget(g *guest) {
	secrets := strings.Replace(strings.Join(y.lines("backups.md#configure-a-target", 0), "\n"), "replace-with-your-password", "dummy-password", 1)
	g.sh("cp /mnt/restic-*/restic /usr/local/bin; umask 077; echo " + quote(secrets) + " >/etc/tarn/offsite.env")
	y.addSettings(g, y.lines("backups.md#configure-a-target", 3)...)
	g.sh("systemctl restart tarn")
}

func (y *years) protect() {
	y.configureTarget(y.first)
	waitReady(y.t, y.first, "")
	y.follow(y.first, "backups.md#set-up-a-target", 0)
	y.enter(y.first, y.lines("snapshots.md#scheduled-snapshots", 1)[0]+" --backup offsite")
	y.follow(y.first, "backups.md#set-up-a-target", 2)
	y.eventually(y.first, "tarn snapshots shop/db | grep scheduled")
	y.first.sh("tarn check >&2")
}

// listHosts gives the first host the list from the chart's values in a section of replicationPage.
func (y *years) listHosts(section string) {
	values := y.lines(section, 0)
	y.first.sh("sed -i '/^hostName:/,$d' " + configFile)
	y.addSettings(y.first, "hostName: "+y.first.name, strings.ReplaceAll(strings.Join(values[slices.Index(values, "hosts:"):], "\n"), "inCluster: true, ", ""))
	y.first.sh("systemctl restart tarn")
}

func (y *years) addHost() {
	y.writeRoot(y.second, "")
	y.second.boot()
	y.second.sh(y.installer + "modprobe zfs; zpool create vault /dev/disk/by-id/virtio-disk0")
	y.listHosts("set-up")
	y.follow(y.first, "machines.md#invite-a-host", 0)
	y.follow(y.first, "machines.md#invite-a-node", 0)
	y.configureTarget(y.second)
}

// restartOnce restarts the database, because a disk that was staged without the list cannot follow its pool.
func (y *years) restartOnce() {
	y.cluster.refuses(y.first, y.migration()+" --dry-run", y.disk.id)
	before := y.db.committed()
	y.stopDatabase()
	y.startDatabase(before)
}

func (y *years) migrate() {
	y.follow(y.first, "migrate", 0)
	y.hasMoved()
}

// keepStandby ends with a round from the second host to the first.
func (y *years) keepStandby() {
	y.listHosts("keep-a-standby")
	y.eventually(y.second, "tarn pool sync tank")
	y.follow(y.first, "keep-a-standby", 2)
	y.saved = y.db.advance()
	y.follow(y.second, "keep-a-standby", 1)
}

// promote loses the active host. The database must not continue on its old mount.
func (y *years) promote() {
	last := y.db.advance()
	y.second.kill()
	y.follow(y.first, "promote-the-standby", 0)
	y.storage, y.standby = y.first, y.second
	y.eventually(y.node, "! systemctl is-active pgbench")
	y.stopDatabase()
	y.node.sh("dmesg --clear") // the old mount has logged I/O errors
	y.t.Logf("%d of at least %d transactions have survived", y.startDatabase(y.saved).count, last.count)
}

// backUp expects that the schedule and the target have followed the volume through both hosts.
func (y *years) backUp() {
	y.saved = y.db.advance()
	y.follow(y.first, "backups.md#set-up-a-target", 2)
	y.follow(y.first, "backups.md#verify-and-repair", 0)
	y.first.sh("tarn snapshots shop/db | grep scheduled; tarn protect --namespace shop | grep hourly=24")
}

// restoreEverything keeps only the repository and its secrets. The new host has other keys.
func (y *years) restoreEverything() {
	y.node.sh("sync --file-system /mnt/setup")
	y.first.kill(y.node)
	for _, g := range []*guest{y.first, y.second} {
		g.must(os.Remove(y.diskFile(g, 0)))
	}
	y.installOneHost()
	y.configureTarget(y.first)
	waitReady(y.t, y.first, "")
	for _, line := range y.lines("restore.md#restore-everything-on-a-new-host", 0) {
		y.enter(y.first, "cd /root; "+line)
	}
	y.first.sh("grep 'volumeHandle: " + y.disk.id + "' /root/restored.yaml; zfs get -Ho value encryption tank/csi/encrypted | grep aes")
	y.startDatabase(y.saved)
	y.db.wantIntact(y.db.advance())
}
