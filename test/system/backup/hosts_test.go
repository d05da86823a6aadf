//go:build vm

// Package backup tests backups with two hosts and with systemd. test/backup has the scenarios for one daemon.
package backup

import (
	"fmt"
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
)

const (
	// prepareTarget is a script that installs restic, its password, and an empty repository with a fast key.
	prepareTarget = `ln -s /mnt/restic-*/{restic,rclone} /usr/local/bin; cp -r test/backup/testdata/repository /srv
mkdir -p /etc/tarn; (umask 077; echo RESTIC_PASSWORD=dummy-password >/etc/tarn/offsite.env)`
	targetAddress = lab.SecondAddress + ":8000"
)

func targetSetting(repository string, bandwidthBytes int) string {
	return fmt.Sprintf("backup: {targets: [{name: offsite, repository: %q, secrets: /etc/tarn/offsite.env, installation: production, disks: segments, bandwidthBytes: %d}]}", repository, bandwidthBytes)
}

// createProtected creates the volume of the claim shop/NAME. Only its first snapshot and backup are due.
func createProtected(g *lab.Guest, pool, name, protocol string) {
	g.T.Helper()
	sizeBytes := map[string]int{"nfs": 4 << 30, "iscsi": 16 << 20}[protocol] // writes are slow near a quota
	g.Call("csi.v1.Controller/CreateVolume", fmt.Sprintf(`{"name":%q,"capacity_range":{"required_bytes":%d},"volume_capabilities":[%s],"parameters":{
"pool":%q,"protocol":%q,"snapshots":"yearly=5","backup":"offsite","backups":"last=100,yearly=1",
"csi.storage.k8s.io/pvc/namespace":"shop","csi.storage.k8s.io/pvc/name":%[1]q}}`, name, sizeBytes, lab.Capability, pool, protocol))
}

// wantSaved compares the file "text" in the last backup of a claim.
func wantSaved(g *lab.Guest, claim, want string) {
	g.T.Helper()
	if got := g.Sh("to=$(mktemp -u); tarn backup restore shop/" + claim + " --path text --to $to >&2; cat $to/text"); got != want {
		g.T.Fatalf("the backup of %s has %q, want %q", claim, got, want)
	}
}

// markDisk returns a script that writes a word at a mebibyte of the disk shop/db.
func markDisk(word string, mebibyte int) string {
	return fmt.Sprintf("udevadm settle; printf %s | dd of=$(ls /dev/zvol/*/csi/db) bs=1M seek=%d conv=nocreat,fsync status=none; ", word, mebibyte)
}

// wantDiskSaved backs up the disk shop/db as segments, and compares the words in a restored copy.
func wantDiskSaved(g *lab.Guest, isIncremental bool, want string) {
	g.T.Helper()
	g.Sh(fmt.Sprintf(`tarn backup run shop/db --json | tee /dev/stderr | grep '"incremental": %t'`, isIncremental))
	if got := g.Sh(`name=$(tarn backup restore shop/db --as trial/ | sed -n 's|.*volumeHandle: tank/||p')
zvol_wait >&2; tr -d '\0' </dev/zvol/*/csi/$name`); got != want {
		g.T.Fatalf("the backup of the disk has %q, want %q", got, want)
	}
}

// hasScheduled returns a script that checks the number of a dataset's scheduled snapshots.
func hasScheduled(dataset string, count int) string {
	return fmt.Sprintf("zfs list -Ho name -t snapshot %s | grep -c @tarn-auto | grep -x %d", dataset, count)
}

// backdate returns a script that moves the newest scheduled snapshot into an earlier year. Only a new daemon notices that.
func backdate(dataset string, year int) string {
	return fmt.Sprintf("zfs rename $(zfs list -Ho name -t snapshot %s | grep @tarn-auto | tail -n 1) %[1]s@tarn-auto.%d-01-01T00:00:00Z", dataset, year)
}

// sharedTarget is two hosts with one repository. The second host also runs its server and the router.
type sharedTarget struct{ *lab.ReplicaCluster }

// TestBackupsWithTwoHosts runs scenarios that build on each other.
func TestBackupsWithTwoHosts(t *testing.T) {
	c := sharedTarget{lab.NewReplicaCluster(t)}
	c.HasSecondPool, c.StandbyHost = true, c.Second
	c.PlayScenarios(c.setUp,
		lab.NewScenario("Router", c.router),
		lab.NewScenario("Standby", c.onlyTheActiveCopy),
		lab.NewScenario("Promotion", c.laterGenerationWins),
		lab.NewScenario("Migration", c.migrationEndsARead),
	)
}

func (c sharedTarget) serve(g *lab.Guest, bandwidthBytes int) {
	c.Configure(g, targetSetting("rest:http://"+targetAddress, bandwidthBytes), "reconcileInterval: 30s")
	lab.StartDaemon(g)
}

func (c sharedTarget) setUp() {
	c.First.ShareBackupTools()
	c.Second.ShareBackupTools()
	c.BootAll(c.First, c.Second)
	c.EquipHosts("bin/tarn", nil)
	c.OnEach(prepareTarget, c.First, c.Second)
	c.Second.Start("rclone", "serve", "restic", "--addr", targetAddress, "/srv/repository")
	c.Second.Sh("zfs create vault/second")
	c.Eventually(c.First, "busybox wget -qO /dev/null http://"+targetAddress+"/config")
	c.serve(c.Second, 0)
	c.serve(c.First, 0)
	c.Eventually(c.First, "tarn pool sync tank")
	c.ServeRouter(c.Second, c.First)
}

// router expects that each host protects its own volume unasked, and can read the other's backups.
func (c sharedTarget) router() {
	c.First.Router = c.Second
	createProtected(c.First, "tank", "data", "nfs")
	createProtected(c.First, "second", "other", "nfs")
	for g, dataset := range map[*lab.Guest]string{c.First: "tank/csi/data", c.Second: "vault/second/other"} {
		c.Eventually(g, hasScheduled(dataset, 1)+"; zfs get -Ho value tarn:backup "+dataset+" | grep offsite")
		g.Sh("hostname >/" + dataset + "/text")
	}
	c.OnEach("tarn backup run", c.First, c.Second)
	wantSaved(c.First, "other", c.Second.Name)
	wantSaved(c.Second, "data", c.First.Name)
	c.Eventually(c.Second, lab.InRouter+"volumes --json | tee /dev/stderr | grep -c '\"last\"' | grep -x 2")
	c.Second.Sh("tarn backup restore shop/data --as copy --to-pool second; grep -x " + c.First.Name + " /vault/second/*/text")
	c.Eventually(c.Second, lab.InRouter+"volumes | grep shop/copy")
	c.Second.Sh(lab.InRouter + "files get shop/data text | tar -xO | grep -x " + c.First.Name)
	c.Refuses(c.Second, lab.InRouter+"backup forget shop/data --yes", "only a router that holds the CA")
	// The daemon's own first round can come before or after the creation of the volume.
	c.Second.Sh(lab.InRouter + "describe shop/data | tee /dev/stderr | grep 'Standby: *not confirmed' || zfs list vault/csi/data")
}

// onlyTheActiveCopy leaves a standby whose scheduled snapshot is due.
func (c sharedTarget) onlyTheActiveCopy() {
	createProtected(c.First, "tank", "db", "iscsi")
	c.First.Sh(markDisk("copied", 1) + "tarn backup run shop/db")
	c.First.Sh(backdate("tank/csi/data", 2001) + "; echo copied >/tank/csi/data/text; tarn pool sync tank")
	c.Second.Sh(lab.InRouter + "describe shop/data | tee /dev/stderr | grep 'Standby: .* old'")
	c.Second.Sh(lab.InRouter + "pool status | tee /dev/stderr | grep 'tank *standby.*" + c.Second.Name + "'")
	c.Refuses(c.Second, "tarn backup run shop/data", "backs up nothing")
	c.Second.Sh("tarn backup run")
	wantSaved(c.Second, "data", c.First.Name)
	c.Second.Sh(hasScheduled("vault/csi/data", 1))
}

// laterGenerationWins separates the hosts. Both serve the pool, and both reach the target.
func (c sharedTarget) laterGenerationWins() {
	c.OnEach(lab.CutReplication, c.First, c.Second)
	c.First.Sh(markDisk("diverged", 5) + "echo diverged >/tank/csi/data/text; tarn backup run")
	c.Second.Sh("tarn pool promote tank --yes; tarn backup run shop/data")
	c.Refuses(c.First, "echo late >/tank/csi/data/text; tarn backup run", "promoted copy")
	wantSaved(c.First, "data", "copied")
	wantDiskSaved(c.Second, false, "copied")
	c.Second.Sh(markDisk("promoted", 9))
	wantDiskSaved(c.Second, true, "copiedpromoted")
	c.Eventually(c.Second, hasScheduled("vault/csi/data", 2))
	c.OnEach("nft delete table inet cut", c.First, c.Second)
	c.Eventually(c.Second, "tarn pool sync tank")
	c.Refuses(c.First, "tarn backup run shop/data", "backs up nothing")
}

func (c sharedTarget) migrationEndsARead() {
	lab.StopDaemon(c.Second, "TERM")
	c.serve(c.Second, 64<<10) // the upload would take three minutes
	lab.WaitReady(c.T, c.Second, "")
	c.Second.Sh("zfs mount -a; echo migrated >/tank/csi/data/text; dd if=/dev/urandom of=/tank/csi/data/large bs=1M count=12")
	c.Second.Start("bash", "-c", "tarn backup run shop/data &>/run/backup")
	c.Eventually(c.Second, "pgrep -f '[r]estic backup.*tarn-data'")
	c.Second.Sh("tarn pool migrate tank --to " + lab.StorageAddress)
	c.Eventually(c.Second, "tee /dev/stderr </run/backup | grep drain")
	c.First.Sh("tarn backup run; tarn pool sync tank; tarn backup verify; " + hasScheduled("tank/csi/data", 2))
	wantSaved(c.Second, "data", "migrated")
	c.OnEach("! zfs list -Ho name -t all | grep -F .backup. >&2", c.First, c.Second)
	wantDiskSaved(c.First, false, "copiedpromoted")
}
