//go:build vm

package backup

import (
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
)

// unitHost is a host on which the shipped unit runs Tarn, with its restrictions and default directories.
type unitHost struct{ *lab.ReplicaCluster }

// TestBackupsWithSystemd runs scenarios that build on each other.
func TestBackupsWithSystemd(t *testing.T) {
	c := unitHost{lab.NewReplicaCluster(t)}
	c.PlayScenarios(c.setUp,
		lab.NewScenario("Restore", c.restore),
		lab.NewScenario("Downgrade", c.downgrade),
	)
}

func (c unitHost) setUp() {
	g := c.First
	c.EmptyRoot = g.Cached("systemd-root")
	c.WriteRoot(g, "")
	g.Flags = append(g.Flags, "--root", c.RootFile(g))
	g.ShareBackupTools()
	g.Boot()
	c.Eventually(g, "systemctl is-active multi-user.target")
	g.Sh(prepareTarget + `
modprobe zfs; zpool create tank /dev/disk/by-id/virtio-disk0; zfs create tank/csi
systemctl start nfs-server; bin/tarn key --create; cp deploy/systemd/tarn.service /etc/systemd/system`)
	c.install("bin/tarn", targetSetting("/srv/repository", 0))
}

func (c unitHost) install(program, setting string) {
	text := "mode: controller\npools: [{name: tank, parent: tank/csi, addresses: [" + lab.StorageAddress + "]}]\n" + setting
	c.First.Sh("echo " + lab.Quote(text) + " >/etc/tarn/tarn.yaml; install " + program + " /usr/local/bin/tarn; systemctl restart tarn")
	lab.WaitReady(c.T, c.First, "")
}

func (c unitHost) remove(name string) {
	c.First.Call("csi.v1.Controller/DeleteVolume", `{"volume_id":"tank/`+name+`"}`)
}

// use publishes a volume and unpublishes it again, as a short-lived pod does.
func (c unitHost) use(name string) {
	c.First.Call("csi.v1.Controller/ControllerPublishVolume", `{"volume_id":"tank/`+name+`","node_id":"`+c.NodeID+`","volume_capability":`+lab.Capability+`}`)
	c.First.Call("csi.v1.Controller/ControllerUnpublishVolume", `{"volume_id":"tank/`+name+`"}`)
}

// restore uses files that only a privileged restic can read and create.
func (c unitHost) restore() {
	const content = "udevadm settle; cd /tank/csi/data; stat -c '%n %A %u:%g %t:%T %y' . *; cksum text /dev/zvol/tank/csi/db"
	g := c.First
	createProtected(g, "tank", "data", "nfs")
	createProtected(g, "tank", "db", "iscsi")
	want := g.Sh(`udevadm settle; dd if=/dev/urandom of=/dev/zvol/tank/csi/db bs=64k count=1 conv=nocreat,fsync
cd /tank/csi/data; echo first >text; chown 7:8 text; chmod 6710 text; mknod null c 1 3; ` + content)
	g.Sh("tarn backup run -o wide | grep segments; tarn backup verify; ls /var/lib/tarn/restic/offsite/*/index/*")
	c.remove("data")
	c.remove("db")
	g.Sh("test ! -e /tank/csi/data/text; tarn backup restore --all")
	if got := g.Sh(content); got != want {
		c.T.Fatalf("the volumes hold\n%s\nwant\n%s", got, want)
	}
}

// downgrade checks the statements of docs/upgrade.md about version 0.3.0, and upgrades again.
func (c unitHost) downgrade() {
	g := c.First
	c.use("data") // this makes the restored volume its claim's choice, which must outlast the downgrade
	g.Sh("tarn backup run")
	c.Eventually(g, hasScheduled("tank/csi/data", 1)+"; "+hasScheduled("tank/csi/db", 1))
	g.Call("csi.v1.Controller/CreateSnapshot", `{"source_volume_id":"tank/data","name":"good"}`)
	g.Sh("echo second >/tank/csi/data/text; tarn backup run; " + backdate("tank/csi/data", 2001))
	for _, name := range []string{"trashed", "destroyed"} {
		g.Call("csi.v1.Controller/CreateVolume", `{"name":"`+name+`","volume_capabilities":[`+lab.Capability+`],"parameters":{"protocol":"nfs",
"csi.storage.k8s.io/pvc/namespace":"lasting","csi.storage.k8s.io/pvc/name":"`+name+`"}}`)
	}
	g.Sh("tarn protect --namespace lasting --rebind")
	c.remove("trashed")
	c.Refuses(g, lab.PreviousTarn+" volumes", "backup")
	c.install(lab.PreviousTarn, "")
	c.remove("destroyed")
	g.Sh("zfs list | grep trashed; ! zfs list | grep destroyed >&2")
	c.use("data")
	c.use("db")
	c.Refuses(g, "tarn rollback --yes tank/data good", "tarn-backup", "--destroy-newer")
	g.Sh("tarn rollback --yes --destroy-newer tank/data good; grep first /tank/csi/data/text")
	c.remove("db")
	g.Sh("echo third >/tank/csi/data/text; zpool sync; zfs list -t snapshot | grep 'tombstones/db.*@tarn-auto'; " + hasScheduled("tank/csi/data", 1))

	c.install("bin/tarn", targetSetting("/srv/repository", 0))
	c.Eventually(g, hasScheduled("tank/csi/data", 2)+"; ! zfs list | grep tombstones/db >&2")
	g.Sh("tarn backup run")
	wantSaved(g, "data", "third")
}
