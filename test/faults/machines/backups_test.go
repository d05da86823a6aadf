//go:build vm

package machines

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

const (
	// prepareTarget is a script that installs restic, its password, and an empty repository with a fast key.
	prepareTarget = `ln -s /mnt/restic-*/{restic,rclone} /usr/local/bin; cp -r test/backup/testdata/repository /srv
mkdir -p /etc/tarn; (umask 077; echo RESTIC_PASSWORD=dummy-password >/etc/tarn/offsite.env)`
	targetAddress = secondAddress + ":8000"
)

func targetSetting(repository string, bandwidthBytes int) string {
	return fmt.Sprintf("backup: {targets: [{name: offsite, repository: %q, secrets: /etc/tarn/offsite.env, bandwidthBytes: %d}]}", repository, bandwidthBytes)
}

func (g *guest) shareBackupTools() {
	g.flags = append(g.flags, "--share", strings.TrimSpace(output(g.t, "", filepath.Join(g.root, "hack/backup-tools"))))
}

// createProtected creates the volume of the claim shop/NAME. Only its first snapshot and backup are due.
func (g *guest) createProtected(pool, name, protocol string) {
	g.t.Helper()
	sizeBytes := map[string]int{"nfs": 4 << 30, "iscsi": 16 << 20}[protocol] // writes are slow near a quota
	g.call("csi.v1.Controller/CreateVolume", fmt.Sprintf(`{"name":%q,"capacity_range":{"required_bytes":%d},"volume_capabilities":[%s],"parameters":{
"pool":%q,"protocol":%q,"snapshots":"yearly=5","backup":"offsite","backups":"last=100,yearly=1",
"csi.storage.k8s.io/pvc/namespace":"shop","csi.storage.k8s.io/pvc/name":%[1]q}}`, name, sizeBytes, capability, pool, protocol))
}

// wantSaved compares the file "text" in the last backup of a claim.
func (g *guest) wantSaved(claim, want string) {
	g.t.Helper()
	if got := g.sh("to=$(mktemp -u); tarn backup restore shop/" + claim + " --path text --to $to >&2; cat $to/text"); got != want {
		g.t.Fatalf("the backup of %s has %q, want %q", claim, got, want)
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
type sharedTarget struct{ *copies }

// TestBackupsWithTwoHosts runs scenarios that build on each other.
func TestBackupsWithTwoHosts(t *testing.T) {
	c := sharedTarget{describeCopies(t)}
	c.isRouted = true
	c.playScenarios(c.setUp, []scenario{
		{"Router", c.router},
		{"Standby", c.onlyTheActiveCopy},
		{"Promotion", c.laterGenerationWins},
		{"Migration", c.migrationEndsARead},
	})
}

func (c sharedTarget) serve(g *guest, bandwidthBytes int) {
	c.configure(g, "replication: {hosts: "+hostsOfTank+", standby: {host: "+secondAddress+", pools: [tank], interval: 1h}}",
		targetSetting("rest:http://"+targetAddress, bandwidthBytes), "reconcileInterval: 30s")
	startDaemon(g)
}

func (c sharedTarget) setUp() {
	c.first.shareBackupTools()
	c.second.shareBackupTools()
	c.bootAll(c.first, c.second)
	c.equipHosts()
	c.onEach(prepareTarget, c.first, c.second)
	c.second.start("rclone", "serve", "restic", "--addr", targetAddress, "/srv/repository")
	c.second.sh("zfs create vault/second")
	c.eventually(c.first, "busybox wget -qO /dev/null http://"+targetAddress+"/config")
	c.serve(c.second, 0)
	c.serve(c.first, 0)
	c.eventually(c.first, "tarn pool sync tank")
	serveRouter(c.second, "{name: second, hosts: ["+secondAddress+"]}")
	c.eventually(c.second, inRouter+"volumes")
}

// router expects that each host protects its own volume unasked, and can read the other's backups.
func (c sharedTarget) router() {
	c.first.router = c.second
	c.first.createProtected("tank", "data", "nfs")
	c.first.createProtected("second", "other", "nfs")
	for g, dataset := range map[*guest]string{c.first: "tank/csi/data", c.second: "vault/second/other"} {
		c.eventually(g, hasScheduled(dataset, 1)+"; zfs get -Ho value tarn:backup "+dataset+" | grep offsite")
		g.sh("hostname >/" + dataset + "/text")
	}
	c.onEach("tarn backup run", c.first, c.second)
	c.first.wantSaved("other", c.second.name)
	c.second.wantSaved("data", c.first.name)
	c.eventually(c.second, inRouter+"volumes --json | tee /dev/stderr | grep -c '\"last\"' | grep -x 2")
	c.second.sh("tarn backup restore shop/data --as copy --to-pool second; grep -x " + c.first.name + " /vault/second/*/text")
	c.eventually(c.second, inRouter+"volumes | grep shop/copy")
}

// onlyTheActiveCopy leaves a standby whose scheduled snapshot is due.
func (c sharedTarget) onlyTheActiveCopy() {
	c.first.sh(backdate("tank/csi/data", 2001) + "; echo copied >/tank/csi/data/text; tarn pool sync tank")
	c.refuses(c.second, "tarn backup run shop/data", "backs up nothing")
	c.second.sh("tarn backup run")
	c.second.wantSaved("data", c.first.name)
	c.second.sh(hasScheduled("vault/csi/data", 1))
}

// laterGenerationWins separates the hosts. Both serve the pool, and both reach the target.
func (c sharedTarget) laterGenerationWins() {
	c.onEach(cutReplication, c.first, c.second)
	c.first.sh("echo diverged >/tank/csi/data/text; tarn backup run")
	c.second.sh("tarn pool promote tank --yes; tarn backup run shop/data")
	c.refuses(c.first, "echo late >/tank/csi/data/text; tarn backup run", "promoted copy")
	c.first.wantSaved("data", "copied")
	c.eventually(c.second, hasScheduled("vault/csi/data", 2))
	c.onEach("nft delete table inet cut", c.first, c.second)
	c.eventually(c.second, "tarn pool sync tank")
	c.refuses(c.first, "tarn backup run shop/data", "backs up nothing")
}

func (c sharedTarget) migrationEndsARead() {
	stopDaemon(c.second, "TERM")
	c.serve(c.second, 64<<10) // the upload would take three minutes
	waitReady(c.t, c.second, "")
	c.second.sh("zfs mount -a; echo migrated >/tank/csi/data/text; dd if=/dev/urandom of=/tank/csi/data/large bs=1M count=12")
	c.second.start("bash", "-c", "tarn backup run shop/data &>/run/backup")
	c.eventually(c.second, "pgrep -f '[r]estic backup.*tarn-data'")
	c.second.sh("tarn pool migrate tank --to " + storageAddress)
	c.eventually(c.second, "tee /dev/stderr </run/backup | grep drain")
	c.first.sh("tarn backup run; tarn pool sync tank; tarn backup verify; " + hasScheduled("tank/csi/data", 2))
	c.second.wantSaved("data", "migrated")
	c.onEach("! zfs list -Ho name -t all | grep -F .backup. >&2", c.first, c.second)
}
