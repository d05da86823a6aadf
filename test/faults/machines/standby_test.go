//go:build vm

package machines

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/docs/markdown"
)

const (
	repairPage = "docs/standby-repair.md"
	// previousTarn is version 0.3.0, which the Makefile builds.
	previousTarn = "bin/tarn-0.3.0"
)

// repairs is two hosts that follow repairPage. Their node stays off.
type repairs struct {
	*copies
	// configuration is the complete example of sharedPage.
	configuration string
}

// TestStandby runs scenarios that build on each other.
func TestStandby(t *testing.T) {
	c := &repairs{copies: describeCopies(t)}
	c.configuration = strings.Join(c.released("replication", 1), "\n")
	text, err := os.ReadFile(filepath.Join(c.node.root, repairPage))
	if err != nil {
		t.Fatal(err)
	}
	c.playScenarios(func() {
		c.bootAll(c.first, c.second)
		c.equipHosts()
		c.onEach("cp -r /mnt/setup/certs /var/lib/tarn", c.first, c.second)
		c.page = markdown.Parse(string(text))
	}, []scenario{
		{"Upgrade", c.upgrade},
		{"Vanished", c.vanished},
		{"Downgrade", c.downgrade},
		{"Damaged", c.damaged},
		{"NewDisks", c.newDisks},
		{"Reinstalled", c.reinstalled},
	})
}

// serve starts a version of Tarn on a ZFS pool.
func (c *repairs) serve(g *guest, program, zpool string) {
	g.sh("echo " + quote(strings.Replace(c.configuration, "tank/csi", zpool+"/csi", 1)) + " >/etc/tarn/tarn.yaml")
	startProgram(g, program)
}

func (c *repairs) switchTo(g *guest, program string) {
	stopDaemon(g, "TERM")
	c.serve(g, program, c.zpoolOf(g))
	waitReady(c.t, c.first, "")
}

// withoutFullStream expects that the standby keeps its dataset of the first volume.
func (c *repairs) withoutFullStream(event func()) {
	const guid = "zfs get -Ho value guid vault/csi/pvc-1"
	before := c.second.sh(guid)
	if event(); c.second.sh(guid) != before {
		c.t.Fatal("the volume was sent again")
	}
}

const (
	changeAndSync = "date >/tank/csi/pvc-1/date; tarn pool sync tank"
	hasNoProblem  = "tarn pool status >/run/status; ! grep -A 9 -E 'Problems|Diverged' /run/status >&2"
)

// upgrade runs rounds with each pair of versions.
func (c *repairs) upgrade() {
	c.serve(c.second, previousTarn, "vault")
	c.serve(c.first, previousTarn, "tank")
	waitReady(c.t, c.first, "")
	c.create("pvc-1", "nfs")
	c.create("pvc-2", "nfs")
	early, late := c.create("early", "iscsi"), c.create("late", "iscsi")
	c.first.sh("head -c 128K /dev/urandom | tee /run/data >/tank/csi/pvc-1/data; tarn pool sync tank")
	c.first.call("csi.v1.Controller/CreateSnapshot", `{"source_volume_id":"tank/pvc-1","name":"s"}`)
	c.withoutFullStream(func() {
		c.switchTo(c.first, "bin/tarn")
		c.first.sh(changeAndSync)
		c.switchTo(c.first, previousTarn)
		c.switchTo(c.second, "bin/tarn")
		c.remove(early)
		c.first.sh(changeAndSync)
		c.switchTo(c.first, "bin/tarn")
		c.remove(late)
		c.first.sh(changeAndSync)
	})
	c.second.sh("zfs list | grep tombstones/early; ! zfs list | grep late >&2")
	c.onEach(hasNoProblem, c.first, c.second)
}

// wantData expects that a host serves the first volume with its snapshot.
func (c *repairs) wantData(g *guest, dir string) {
	g.call("csi.v1.Controller/ControllerPublishVolume", `{"volume_id":"tank/pvc-1","node_id":"`+c.nodeID+`","volume_capability":`+capability+`}`)
	if g.sh("cksum <"+dir+"/pvc-1/data") != c.first.sh("cksum </run/data") {
		c.t.Fatal("the volume has other data")
	}
	g.sh("tarn snapshots --json | grep -F tank/pvc-1@s")
	c.unpublish(g, "pvc-1")
}

func (c *repairs) unpublish(g *guest, name string) {
	g.call("csi.v1.Controller/ControllerUnpublishVolume", `{"volume_id":"tank/`+name+`"}`)
}

func (c *repairs) vanished() {
	for _, name := range []string{"pvc-1", "pvc-2"} {
		c.unpublish(c.first, name)
		c.first.sh("zfs destroy -r tank/csi/" + name)
	}
	c.first.sh("tarn pool sync tank; { tarn check || true; } | grep 'WARN.*have vanished'")
	c.refuses(c.second, "tarn pool discard tank pvc-1 <<<no", "nothing was discarded")
	c.follow(c.second, "a-volume-has-vanished", 0)
	c.follow(c.second, "a-volume-has-vanished", 1)
	c.wantData(c.first, "/tank/csi")
	c.withoutFullStream(func() { c.first.sh(changeAndSync) })
	c.onEach(hasNoProblem, c.first, c.second)
}

// downgrade checks the warning of docs/upgrade.md that version 0.3.0 destroys a vanished volume.
func (c *repairs) downgrade() {
	c.create("lost", "nfs")
	c.unpublish(c.first, "lost")
	c.first.sh("tarn pool sync tank; zfs destroy -r tank/csi/lost; tarn pool sync tank")
	c.second.sh("zfs list vault/csi/lost")
	c.withoutFullStream(func() {
		for _, program := range []string{previousTarn, "bin/tarn"} {
			c.switchTo(c.second, program)
			c.switchTo(c.first, program)
			c.first.sh(changeAndSync)
			c.second.sh("! zfs list | grep lost >&2")
		}
	})
}

func (c *repairs) damaged() {
	c.second.sh(`offset=$(zdb -ddddd vault/csi/pvc-1 ` + c.first.sh("stat -c %i /tank/csi/pvc-1/data") + ` | awk '$2 == "L0" { split($3, address, ":"); print address[2] }')
zpool export vault; dd if=/dev/urandom of=/dev/vda1 bs=4k count=1 seek=$((0x$offset / 4096 + 1024)) conv=fsync; zpool import vault`)
	c.refuses(c.second, c.lines("the-standby-is-damaged", 0)[0], "faults: 1")
	c.second.sh("tarn pool status | grep 'are damaged'")
	c.first.sh("tarn pool sync tank")
	c.follow(c.second, "the-standby-is-damaged", 0)
	c.follow(c.first, "the-standby-is-damaged", 1)
	c.onEach(hasNoProblem, c.first, c.second)
}

func (c *repairs) newDisks() {
	stopDaemon(c.first, "TERM")
	c.first.sh("truncate -s 256M /run/fresh; zpool create fresh /run/fresh")
	c.follow(c.first, "the-active-host-has-new-disks", 0)
	c.serve(c.first, "bin/tarn", "fresh")
	waitReady(c.t, c.first, "")
	c.refuses(c.first, "tarn pool sync tank", "may be newer")
	c.withoutFullStream(func() {
		c.follow(c.second, "the-active-host-went-back-in-time", 0)
		c.follow(c.first, "the-nodes-ignore-the-active-copy", 0)
		c.wantData(c.first, "/fresh/csi")
		c.first.sh("tarn pool sync tank")
	})
}

func (c *repairs) reinstalled() {
	stopDaemon(c.first, "TERM")
	c.first.sh("zpool destroy fresh; zpool destroy tank; zpool create tank vda")
	c.serve(c.first, "bin/tarn", "tank")
	c.t.Log(c.eventually(c.first, "tarn pool status | grep 'tarn pool promote'"))
	c.eventually(c.first, `{ bin/csi-call csi.v1.Controller/ControllerGetVolume '{"volume_id":"tank/pvc-1"}' 2>&1 || true; } | grep 'waiting for the first round'`)
	c.follow(c.second, "the-active-host-was-reinstalled", 0)
	c.wantData(c.first, "/fresh/csi")
	c.first.sh("tarn pool sync tank")
}
