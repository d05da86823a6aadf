//go:build vm

// Package years takes one database through upgrades, moves and losses, by the manual.
package years

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
)

// The node also runs the S3 server. Its files are in the shared directory, which outlasts all machines.
const (
	bucketServer = lab.NodeAddress + ":8000"
	serveBucket  = "mkdir -p /mnt/setup/offsite/tarn-backups; systemd-run /mnt/restic-*/rclone serve s3 --config '' --etag-hash '' --addr " + bucketServer +
		" --auth-key replace-with-your-key,replace-with-its-secret /mnt/setup/offsite"
)

// years is an installation without Kubernetes whose only workload is a database on an encrypted disk.
// The test makes the CSI calls of an orchestrator, and takes all other steps from the manual.
type years struct {
	*lab.ReplicaCluster
	db   database
	disk lab.UsedVolume
	// saved holds the transactions from before the last round or backup.
	saved history
}

// TestYears follows one installation from version 0.6.0 to its restore after the loss of all machines.
func TestYears(t *testing.T) {
	y := &years{ReplicaCluster: lab.NewReplicaCluster(t)}
	y.AdaptNames("worker-1", y.Node.Name, "big/", "vault/", "https://s3.example.com", "http://"+bucketServer,
		"kubectl tarn ", "tarn ", "backup run -A", "backup run", "backup list -A", "backup list", "backup restore -A", "backup restore --all")
	y.PlayScenarios(y.installReleased,
		lab.NewScenario("Upgrade", func() { y.underLoad(y.upgrade) }),
		lab.NewScenario("Protect", func() { y.underLoad(y.protect) }),
		lab.NewScenario("AddHost", func() { y.underLoad(y.addHost); y.restartOnce() }),
		lab.NewScenario("Migration", func() { y.underLoad(y.migrate) }),
		lab.NewScenario("Standby", func() { y.underLoad(y.keepStandby) }),
		lab.NewScenario("Promotion", y.promote),
		lab.NewScenario("Backup", func() { y.underLoad(y.backUp) }),
		lab.NewScenario("Restore", y.restoreEverything),
	)
}

// underLoad runs a step that must not interrupt the database.
func (y *years) underLoad(step func()) {
	before := y.db.advance()
	step()
	y.db.advance()
	y.db.wantIntact(before)
	y.Undisturbed()
}

func (y *years) installReleased() {
	y.EmptyRoot = y.Node.Cached("systemd-root")
	y.Installer = lab.InstallReleasedTarn
	y.Node.Flags = append(y.Node.Flags, "--share", y.Node.Cached("postgres"))
	for _, g := range y.Guests() {
		g.ShareBackupTools()
		g.Flags = append(g.Flags, "--root", y.RootFile(g))
	}
	y.installOneHost()
	y.disk = lab.UsedVolume{Volume: &lab.Volume{On: y.First, Name: "encrypted", ID: "tank/encrypted"}, Capability: lab.Capability, Path: "/mnt/encrypted/target/pg"}
	y.First.Call("csi.v1.Controller/CreateVolume", fmt.Sprintf(`{"name":%q,"capacity_range":{"required_bytes":%d},"volume_capabilities":[%s],"parameters":{
"protocol":"iscsi","encryption":"on","mode":"0777","csi.storage.k8s.io/pvc/namespace":"shop","csi.storage.k8s.io/pvc/name":"db"}}`, y.disk.Name, 128<<20, lab.Capability))
	y.attachDisk()
	y.db = database{&y.Cluster, y.disk.Path}
	y.db.create()
}

// installOneHost gives the first host and the node empty disks, and installs Tarn. Flags answer the questions of `tarn init`.
func (y *years) installOneHost() {
	for _, g := range []*lab.Guest{y.First, y.Node} {
		y.WriteRoot(g, "")
	}
	y.BootAll(y.First, y.Node)
	y.OnEach(y.Installer, y.First, y.Node)
	y.Node.Sh(serveBucket)

	y.First.Sh("modprobe zfs; zpool create tank /dev/disk/by-id/virtio-disk0")
	y.Follow(y.First, "kms.md#with-systemd", 0)
	y.addSettings(y.First, lab.KMSSetting)
	y.Enter(y.First, y.Lines("install.md#without-kubernetes", 1)[0]+" --mode controller --yes")

	y.Enter(y.First, "HOME=/root; "+y.Lines("install.md#add-nodes", 0)[0])
	y.Enter(y.First, "cat /root/"+y.Node.Name+".key | ssh "+y.Node.Name+" install -D -m 600 /dev/stdin /var/lib/tarn/node.key")
	y.Enter(y.Node, "tarn init --mode node --address "+lab.StorageAddress)
	y.NodeID = lab.Field(y.T, y.Node.Call("csi.v1.Node/NodeGetInfo", "{}"), "node_id")
}

func (y *years) addSettings(g *lab.Guest, lines ...string) {
	g.Sh("echo " + lab.Quote(strings.Join(lines, "\n")) + " >>" + lab.ConfigFile + "; sync " + lab.ConfigFile)
}

func (y *years) attachDisk() {
	y.disk.On = y.Storage
	y.Attach(y.disk)
	y.Identity = y.MountsAndDisks()
}

func (y *years) stopDatabase() {
	y.db.stop()
	y.Detach(y.disk)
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
	y.UpgradePackage(y.Node)
	y.UpgradePackage(y.First)
	y.First.Sh("zfs get -Ho value sync tank/csi/encrypted | grep -x always")
	y.Installer = lab.InstallTarn
}

func (y *years) configureTarget(g *lab.Guest) {
	secrets := strings.Replace(strings.Join(y.Lines("backups.md#configure-a-target", 0), "\n"), "replace-with-your-password", "dummy-password", 1)
	g.Sh("cp /mnt/restic-*/restic /usr/local/bin; umask 077; echo " + lab.Quote(secrets) + " >/etc/tarn/offsite.env")
	y.addSettings(g, y.Lines("backups.md#configure-a-target", 3)...)
	g.Sh("systemctl restart tarn")
}

func (y *years) protect() {
	y.configureTarget(y.First)
	lab.WaitReady(y.T, y.First, "")
	y.Follow(y.First, "backups.md#start-the-backups", 0)
	y.Enter(y.First, y.Lines("snapshots.md#scheduled-snapshots", 1)[0]+" --backup offsite")
	y.Follow(y.First, "backups.md#start-the-backups", 2)
	y.Eventually(y.First, "tarn snapshots shop/db | grep scheduled")
	y.First.Sh("tarn check >&2")
}

// listHosts gives the first host the list from the chart's values in a section of docs/replication.md.
func (y *years) listHosts(section string) {
	values := y.Lines(section, 0)
	y.First.Sh("sed -i '/^hostName:/,$d' " + lab.ConfigFile)
	y.addSettings(y.First, "hostName: "+y.First.Name, strings.ReplaceAll(strings.Join(values[slices.Index(values, "hosts:"):], "\n"), "inCluster: true, ", ""))
	y.First.Sh("systemctl restart tarn")
}

func (y *years) addHost() {
	y.WriteRoot(y.Second, "")
	y.Second.Boot()
	y.Second.Sh(y.Installer + "modprobe zfs; zpool create vault /dev/disk/by-id/virtio-disk0")
	y.listHosts("set-up")
	y.Follow(y.First, "machines.md#invite-a-host", 0)
	y.Follow(y.First, "machines.md#invite-a-node", 0)
	y.configureTarget(y.Second)
}

// restartOnce restarts the database, because a disk that was staged without the list cannot follow its pool.
func (y *years) restartOnce() {
	y.Cluster.EventuallyRefuses(y.First, y.Migration()+" --dry-run", y.disk.ID)
	before := y.db.committed()
	y.stopDatabase()
	y.startDatabase(before)
}

func (y *years) migrate() {
	y.Follow(y.First, "migrate", 0)
	y.HasMoved()
}

// keepStandby ends with a round from the second host to the first.
func (y *years) keepStandby() {
	y.listHosts("keep-a-standby")
	y.Eventually(y.Second, "tarn pool sync tank")
	y.Follow(y.First, "keep-a-standby", 2)
	y.saved = y.db.advance()
	y.Follow(y.Second, "keep-a-standby", 1)
}

// promote loses the active host. The database must not continue on its old mount.
func (y *years) promote() {
	last := y.db.advance()
	y.Second.Kill()
	y.Follow(y.First, "promote-the-standby", 0)
	y.Storage, y.Standby = y.First, y.Second
	y.Eventually(y.Node, "! systemctl is-active pgbench")
	y.stopDatabase()
	y.Node.Sh("dmesg --clear") // the old mount has logged I/O errors
	y.T.Logf("%d of at least %d transactions have survived", y.startDatabase(y.saved).count, last.count)
}

// backUp expects that the schedule and the target have followed the volume through both hosts.
func (y *years) backUp() {
	y.saved = y.db.advance()
	y.Follow(y.First, "backups.md#start-the-backups", 2)
	y.Follow(y.First, "backups.md#verify-and-repair", 0)
	y.First.Sh("tarn snapshots shop/db | grep scheduled; tarn protect --namespace shop | grep hourly=24")
}

// restoreEverything keeps only the repository and its secrets. The new host has other keys.
func (y *years) restoreEverything() {
	y.Node.Sh("sync --file-system /mnt/setup")
	y.First.Kill(y.Node)
	for _, g := range []*lab.Guest{y.First, y.Second} {
		g.Must(os.Remove(y.DiskFile(g, 0)))
	}
	y.installOneHost()
	y.configureTarget(y.First)
	lab.WaitReady(y.T, y.First, "")
	for _, line := range y.Lines("recovery.md#restore-volumes-by-hand", 0) {
		y.Enter(y.First, "cd /root; "+line)
	}
	y.First.Sh("grep 'volumeHandle: " + y.disk.ID + "' /root/restored.yaml; zfs get -Ho value encryption tank/csi/encrypted | grep aes")
	y.startDatabase(y.saved)
	y.db.wantIntact(y.db.advance())
}
