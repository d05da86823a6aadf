//go:build vm

// Package join tests the list of hosts: tokens, removals, and the switch from shared certificates.
package join

import (
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
)

// listed is two hosts and a node with systemd, which are set up by the list of hosts and by tokens.
type listed struct{ *lab.ReplicaCluster }

// TestJoin adds a host under running writers, and follows the pages on machines and replication.
func TestJoin(t *testing.T) {
	c := listed{lab.NewReplicaCluster(t)}
	c.AdaptNames()
	c.PlayScenarios(c.setUp,
		lab.NewScenario("AddHost", c.addHost),
		lab.NewScenario("Migration", func() { c.Follow(c.First, "migrate", 0); c.HasMoved() }),
		lab.NewScenario("Removal", c.removal),
		lab.NewScenario("Standby", c.keepStandby),
		lab.NewScenario("Records", c.VerifyFilesystems),
		lab.NewScenario("LostCA", c.lostCA),
	)
}

func (c listed) setUp() {
	c.Installer = lab.InstallTarn
	c.InstallWithPools()
	c.First.Sh(lab.StartKMS)
	c.CanEncrypt = !strings.HasPrefix(c.First.Sh("cat /sys/module/zfs/version"), "2.1.")
	lines := c.Lines("machines.md#set-up-the-first-host", 0)
	c.First.Write(lab.ConfigFile, append(lines[:len(lines)-1], lab.KMSSetting)...)
	c.Follow(c.First, "machines.md#set-up-the-first-host", 1)
	c.InviteNode(c.First)
	c.UseCopiedVolumes()
}

// changeList gives the first host the list from the chart's values in a section.
func (c listed) changeList(section string) {
	values := c.Lines(section, 0)
	list := strings.NewReplacer("inCluster: true, ", "", "big/", "vault/").Replace(strings.Join(values[slices.Index(values, "hosts:"):], "\n"))
	c.First.Write(lab.ConfigFile, "mode: controller", lab.KMSSetting, list)
	c.First.Sh("systemctl restart tarn")
}

func (c listed) addHost() {
	c.changeList("set-up")
	c.Follow(c.First, "machines.md#invite-a-host", 0)
	const keys = "cksum /etc/tarn/kms.keys /var/lib/tarn/master.key; systemctl is-active tarn-kms"
	if c.First.Sh(keys) != c.Second.Sh(keys) {
		c.T.Error("the hosts have different keys")
	}
	c.Refuses(c.Second, "tarn machines list", "CA")
	c.Eventually(c.First, c.Migration()+" --dry-run")
	c.Undisturbed()
}

// removal locks out a node that has joined after the migration.
func (c listed) removal() {
	w := c.JoinWorker(c.First, c.First, "stolen")
	w.Serve()
	nfs, disk := c.CreateFor(w, "nfs"), c.CreateFor(w, "iscsi")
	files := []lab.UsedVolume{{Volume: nfs, Path: w.Stage(nfs)}, {Volume: disk, Path: w.Stage(disk)}}
	for _, v := range files {
		w.Sh(lab.Stamp(v, "permitted"))
	}
	c.T.Log(c.First.Sh("tarn machines remove stolen --yes; tarn machines list"))
	// An NFS write fails. An iSCSI write waits while the target refuses each login.
	w.Start("bash", "-c", lab.Stamp(files[1], "forbidden"))
	c.Refuses(w.Guest, lab.Stamp(files[0], "forbidden"))
	c.Eventually(c.Second, "dmesg | grep -E 'Unable to locate Target|not authorized to access'")
	c.Refuses(w.Guest, w.Tarn("directory"))
	c.Refuses(c.First, "tarn machines invite stolen --role node --at "+lab.StorageAddress, "removed")
	method, request := w.Publication(nfs)
	c.Refuses(c.Second, "bin/csi-call "+method+" "+lab.Quote(request), "removed")
	c.Undisturbed()
	if got := c.Second.Sh("grep -ahoE 'permitted|forbidden' /tank/csi/stolen-nfs/log /dev/zvol/vault/csi/stolen-iscsi"); got != "permitted\npermitted" {
		c.T.Errorf("the volumes of the removed node hold %q", got)
	}
	// A boot ends the waiting write, and shows that the CA has stored the removal.
	c.First.Kill()
	c.First.Boot()
	c.First.Sh(lab.AwaitBoot + "zpool list tank || zpool import tank")
	c.Eventually(c.First, "tarn machines list | grep 'stolen.*removed'")
}

// keepStandby changes only the first host's list. The second host is active, and must start its rounds.
func (c listed) keepStandby() {
	c.changeList("keep-a-standby")
	c.Eventually(c.Second, "tarn pool sync tank")
	c.Eventually(c.Second, c.Migration()+" --dry-run")
	c.Follow(c.Second, "the-way-back", 0)
	c.HasMoved()
	c.Follow(c.First, "keep-a-standby", 1)
	c.AllAreHealthy()
}

// lostCA loses the first host with the pool and the CA. A new node then reads the promoted copy.
func (c listed) lostCA() {
	volumes := []lab.UsedVolume{c.Volumes[1], c.Volumes[3]}
	for _, v := range volumes {
		c.Node.Sh(lab.Stamp(v, "copied"))
		c.Detach(v)
	}
	c.First.Sh("tarn pool sync tank; cd /mnt/setup; mcookie >passphrase; tarn keys save <passphrase >tarn-keys.age; sync -f /mnt/setup")
	c.First.Kill()
	c.Follow(c.Second, "promote-the-standby", 0)
	c.Storage, c.Standby = c.Second, c.First
	c.Enter(c.Second, "cd /mnt/setup; "+c.Lines("recovery.md#move-the-ca", 0)[0])
	c.Second.Sh("tarn machines list | tee /dev/stderr | grep 'stolen.*removed'")
	w := c.JoinWorker(c.Second, c.Second, "late")
	w.Serve()
	c.Eventually(c.Node, "tarn check")
	for _, v := range volumes {
		v.Info = lab.Field(c.T, c.Second.Call(w.Publication(v.Volume)), "publish_context")
		w.Sh("head -n 1 " + w.Stage(v.Volume) + " | grep -x copied")
	}
	c.CallsWork()
}
