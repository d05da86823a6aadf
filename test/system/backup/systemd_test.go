//go:build vm

package backup

import (
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
)

// unitHost is a host on which the shipped unit runs Tarn, with its restrictions and default directories.
type unitHost struct{ *lab.ReplicaCluster }

func TestBackupsWithSystemd(t *testing.T) {
	c := unitHost{lab.NewReplicaCluster(t)}
	c.PlayScenarios(c.setUp, lab.NewScenario("Restore", c.restore))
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
	text := "mode: controller\npools: [{name: tank, parent: tank/csi, addresses: [" + lab.StorageAddress + "]}]\n" + targetSetting("/srv/repository", 0)
	g.Sh("echo " + lab.Quote(text) + " >/etc/tarn/tarn.yaml; install bin/tarn /usr/local/bin/tarn; systemctl restart tarn")
	lab.WaitReady(c.T, c.First, "")
}

func (c unitHost) remove(name string) {
	c.First.Call("csi.v1.Controller/DeleteVolume", `{"volume_id":"tank/`+name+`"}`)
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
