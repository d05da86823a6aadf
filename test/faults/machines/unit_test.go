//go:build vm

package machines

import "testing"

// unitHost is a host on which the shipped unit runs Tarn, with its restrictions and default directories.
type unitHost struct{ *copies }

// TestBackupsWithSystemd runs scenarios that build on each other.
func TestBackupsWithSystemd(t *testing.T) {
	c := unitHost{describeCopies(t)}
	c.playScenarios(c.setUp, []scenario{
		{"Restore", c.restore},
		{"Downgrade", c.downgrade},
	})
}

func (c unitHost) setUp() {
	g := c.first
	c.emptyRoot = g.cached("systemd-root")
	c.writeRoot(g, "")
	g.flags = append(g.flags, "--root", c.rootFile(g))
	g.shareBackupTools()
	g.boot()
	c.eventually(g, "systemctl is-active multi-user.target")
	g.sh(prepareTarget + `
modprobe zfs; zpool create tank /dev/disk/by-id/virtio-disk0; zfs create tank/csi
systemctl start nfs-server; bin/tarn key --create; cp deploy/systemd/tarn.service /etc/systemd/system`)
	c.install("bin/tarn", targetSetting("/srv/repository", 0))
}

func (c unitHost) install(program, setting string) {
	text := "mode: controller\npools: [{name: tank, parent: tank/csi, addresses: [" + storageAddress + "]}]\n" + setting
	c.first.sh("echo " + quote(text) + " >/etc/tarn/tarn.yaml; install " + program + " /usr/local/bin/tarn; systemctl restart tarn")
	waitReady(c.t, c.first, "")
}

func (c unitHost) remove(name string) {
	c.first.call("csi.v1.Controller/DeleteVolume", `{"volume_id":"tank/`+name+`"}`)
}

// restore uses files that only a privileged restic can read and create.
func (c unitHost) restore() {
	const content = "udevadm settle; cd /tank/csi/data; stat -c '%n %A %u:%g %t:%T %y' . *; cksum text /dev/zvol/tank/csi/db"
	g := c.first
	g.createProtected("tank", "data", "nfs")
	g.createProtected("tank", "db", "iscsi")
	want := g.sh(`udevadm settle; dd if=/dev/urandom of=/dev/zvol/tank/csi/db bs=64k count=1 conv=nocreat,fsync
cd /tank/csi/data; echo first >text; chown 7:8 text; chmod 6710 text; mknod null c 1 3; ` + content)
	g.sh("tarn backup run; tarn backup verify; ls /var/lib/tarn/restic/offsite/*/index/*")
	c.remove("data")
	c.remove("db")
	g.sh("test ! -e /tank/csi/data/text; tarn backup restore --all")
	if got := g.sh(content); got != want {
		c.t.Fatalf("the volumes hold\n%s\nwant\n%s", got, want)
	}
}

// downgrade checks the statements of docs/upgrade.md about version 0.3.0, and upgrades again.
func (c unitHost) downgrade() {
	g := c.first
	g.sh("tarn backup run")
	c.eventually(g, hasScheduled("tank/csi/data", 1)+"; "+hasScheduled("tank/csi/db", 1))
	g.call("csi.v1.Controller/CreateSnapshot", `{"source_volume_id":"tank/data","name":"good"}`)
	g.sh("echo second >/tank/csi/data/text; tarn backup run; " + backdate("tank/csi/data", 2001))
	for _, name := range []string{"trashed", "destroyed"} {
		g.call("csi.v1.Controller/CreateVolume", `{"name":"`+name+`","volume_capabilities":[`+capability+`],"parameters":{"protocol":"nfs",
"csi.storage.k8s.io/pvc/namespace":"lasting","csi.storage.k8s.io/pvc/name":"`+name+`"}}`)
	}
	g.sh("tarn protect --namespace lasting --rebind")
	c.remove("trashed")
	c.refuses(g, previousTarn+" volumes", "backup")
	c.install(previousTarn, "")
	c.remove("destroyed")
	g.sh("zfs list | grep trashed; ! zfs list | grep destroyed >&2")
	for _, name := range []string{"data", "db"} {
		g.call("csi.v1.Controller/ControllerPublishVolume", `{"volume_id":"tank/`+name+`","node_id":"`+c.nodeID+`","volume_capability":`+capability+`}`)
		g.call("csi.v1.Controller/ControllerUnpublishVolume", `{"volume_id":"tank/`+name+`"}`)
	}
	c.refuses(g, "tarn rollback --yes tank/data good", "tarn-backup", "--destroy-newer")
	g.sh("tarn rollback --yes --destroy-newer tank/data good; grep first /tank/csi/data/text")
	c.remove("db")
	g.sh("echo third >/tank/csi/data/text; zpool sync; zfs list -t snapshot | grep 'tombstones/db.*@tarn-auto'; " + hasScheduled("tank/csi/data", 1))

	c.install("bin/tarn", targetSetting("/srv/repository", 0))
	c.eventually(g, hasScheduled("tank/csi/data", 2)+"; ! zfs list | grep tombstones/db >&2")
	g.sh("tarn backup run")
	g.wantSaved("data", "third")
}
