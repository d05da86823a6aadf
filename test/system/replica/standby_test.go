//go:build vm

package replica

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
	"github.com/tarn-csi/tarn/test/lab/markdown"
)

const repairPage = "docs/standby-repair.md"

// repairs is two hosts that follow repairPage. Their node stays off.
type repairs struct{ *lab.ReplicaCluster }

// TestStandby runs scenarios that build on each other.
func TestStandby(t *testing.T) {
	c := &repairs{lab.NewReplicaCluster(t)}
	c.StandbyHost = c.Second
	text, err := os.ReadFile(filepath.Join(c.Node.Tree, repairPage))
	if err != nil {
		t.Fatal(err)
	}
	c.PlayScenarios(func() {
		c.BootAll(c.First, c.Second)
		c.EquipHosts(lab.ReleasedTarn, nil)
		c.Page = markdown.Parse(string(text))
	},
		lab.NewScenario("Upgrade", c.upgrade),
		lab.NewScenario("Vanished", c.vanished),
		lab.NewScenario("Damaged", c.damaged),
		lab.NewScenario("NewDisks", c.newDisks),
		lab.NewScenario("Reinstalled", c.reinstalled),
		lab.NewScenario("LostHost", c.lostHost),
	)
}

// serve starts a version of Tarn on a ZFS pool.
func (c *repairs) serve(g *lab.Guest, program, zpool string) {
	c.Configure(g)
	g.Sh("sed -i 's|" + c.ZpoolOf(g) + "/csi|" + zpool + "/csi|' " + lab.ConfigFile)
	lab.StartProgram(g, program)
}

func (c *repairs) switchTo(g *lab.Guest, program string) {
	lab.StopDaemon(g, "TERM")
	c.serve(g, program, c.ZpoolOf(g))
	lab.WaitReady(c.T, c.First, "")
}

// withoutFullStream expects that the standby keeps its dataset of the first volume.
func (c *repairs) withoutFullStream(event func()) {
	const guid = "zfs get -Ho value guid vault/csi/pvc-1"
	before := c.Second.Sh(guid)
	if event(); c.Second.Sh(guid) != before {
		c.T.Fatal("the volume was sent again")
	}
}

const (
	changeAndSync = "date >/tank/csi/pvc-1/date; tarn pool sync tank"
	hasNoProblem  = "tarn pool status >/run/status; ! grep -A 9 -E 'Problems|Diverged' /run/status >&2"
)

// upgrade runs rounds with each pair of versions.
func (c *repairs) upgrade() {
	c.serve(c.Second, lab.ReleasedTarn, "vault")
	c.serve(c.First, lab.ReleasedTarn, "tank")
	lab.WaitReady(c.T, c.First, "")
	c.Create("pvc-1", "nfs")
	c.Create("pvc-2", "nfs")
	early, late := c.Create("early", "iscsi"), c.Create("late", "iscsi")
	c.First.Sh("head -c 128K /dev/urandom | tee /run/data >/tank/csi/pvc-1/data; tarn pool sync tank")
	c.First.Call("csi.v1.Controller/CreateSnapshot", `{"source_volume_id":"tank/pvc-1","name":"s"}`)
	c.withoutFullStream(func() {
		c.switchTo(c.First, "bin/tarn")
		c.First.Sh(changeAndSync)
		c.switchTo(c.First, lab.ReleasedTarn)
		c.switchTo(c.Second, "bin/tarn")
		c.Remove(early)
		c.First.Sh(changeAndSync)
		c.switchTo(c.First, "bin/tarn")
		c.Remove(late)
		c.First.Sh(changeAndSync)
	})
	c.Second.Sh("! zfs list | grep -E 'csi/(early|late)' >&2")
	c.OnEach(hasNoProblem, c.First, c.Second)
}

// wantData expects that a host serves the first volume with its snapshot.
func (c *repairs) wantData(g *lab.Guest, dir string) {
	g.Call("csi.v1.Controller/ControllerPublishVolume", `{"volume_id":"tank/pvc-1","node_id":"`+c.NodeID+`","volume_capability":`+lab.Capability+`}`)
	if g.Sh("cksum <"+dir+"/pvc-1/data") != c.First.Sh("cksum </run/data") {
		c.T.Fatal("the volume has other data")
	}
	g.Sh("tarn snapshots --json | grep -F tank/pvc-1@s")
	c.unpublish(g, "pvc-1")
}

func (c *repairs) unpublish(g *lab.Guest, name string) {
	g.Call("csi.v1.Controller/ControllerUnpublishVolume", `{"volume_id":"tank/`+name+`"}`)
}

func (c *repairs) vanished() {
	for _, name := range []string{"pvc-1", "pvc-2"} {
		c.unpublish(c.First, name)
		c.First.Sh("zfs destroy -r tank/csi/" + name)
	}
	c.First.Sh("tarn pool sync tank; { tarn check || true; } | grep 'WARN.*have vanished'")
	c.Refuses(c.Second, "tarn pool discard tank pvc-1 <<<no", "nothing was discarded")
	c.Follow(c.Second, "a-volume-has-vanished", 0)
	c.Follow(c.Second, "a-volume-has-vanished", 1)
	c.wantData(c.First, "/tank/csi")
	c.withoutFullStream(func() { c.First.Sh(changeAndSync) })
	c.OnEach(hasNoProblem, c.First, c.Second)
}

func (c *repairs) damaged() {
	c.Second.Sh(`offset=$(zdb -ddddd vault/csi/pvc-1 ` + c.First.Sh("stat -c %i /tank/csi/pvc-1/data") + ` | awk '$2 == "L0" { split($3, address, ":"); print address[2] }')
zpool export vault; dd if=/dev/urandom of=/dev/vda1 bs=4k count=1 seek=$((0x$offset / 4096 + 1024)) conv=fsync; zpool import vault`)
	const section = "the-standby-is-damaged"
	c.Compare(c.Second, section, 0, 1)
	c.Compare(c.Second, section, 1, 0)
	c.Compare(c.First, section, 2, 0)
	c.Compare(c.Second, section, 3, 0)
	c.Follow(c.First, "damage-that-a-scrub-finds", 0)
	c.OnEach(hasNoProblem, c.First, c.Second)
}

func (c *repairs) newDisks() {
	lab.StopDaemon(c.First, "TERM")
	c.First.Sh("truncate -s 256M /run/fresh; zpool create fresh /run/fresh")
	c.Follow(c.First, "the-active-host-has-new-disks", 0)
	c.serve(c.First, "bin/tarn", "fresh")
	lab.WaitReady(c.T, c.First, "")
	c.Refuses(c.First, "tarn pool sync tank", "may be newer")
	c.withoutFullStream(func() {
		c.Follow(c.Second, "the-active-host-went-back-in-time", 0)
		c.Follow(c.First, "the-nodes-ignore-the-active-copy", 0)
		c.wantData(c.First, "/fresh/csi")
		c.First.Sh("tarn pool sync tank")
	})
}

func (c *repairs) reinstalled() {
	lab.StopDaemon(c.First, "TERM")
	c.First.Sh("zpool destroy fresh; zpool destroy tank; zpool create tank vda")
	c.serve(c.First, "bin/tarn", "tank")
	c.T.Log(c.Eventually(c.First, "tarn pool status | grep 'tarn pool promote'"))
	c.Eventually(c.First, `{ bin/csi-call csi.v1.Controller/ControllerGetVolume '{"volume_id":"tank/pvc-1"}' 2>&1 || true; } | grep 'waiting for the first round'`)
	c.Follow(c.Second, "the-active-host-was-reinstalled", 0)
	c.wantData(c.First, "/fresh/csi")
	c.First.Sh("tarn pool sync tank")
}

func (c *repairs) lostHost() {
	c.First.Kill()
	c.Compare(c.Second, "replication.md#promote-the-standby", 0, 0)
}
