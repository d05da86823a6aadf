//go:build vm

package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/markdown"
)

const replicationPage = "docs/replication.md"

// ReplicaCluster is a trio whose hosts have separate disks, and ZFS pools with different names. It follows replicationPage.
type ReplicaCluster struct {
	Cluster
	// CanEncrypt is false if the guests' OpenZFS must not send encrypted volumes.
	CanEncrypt bool
	// HasSecondPool gives the second host a pool of its own.
	HasSecondPool bool
	// StandbyHost is the host for which Configure sets standbyEvery. It can be nil.
	StandbyHost *Guest
}

// NewReplicaCluster describes the three machines, and boots none.
func NewReplicaCluster(t *testing.T) *ReplicaCluster {
	c := &ReplicaCluster{Cluster: Cluster{Dir: t.TempDir()}}
	setup := filepath.Join(c.Dir, "setup")
	machine := func(name, id string) *Guest {
		return NewGuest(t, name, "--coarse-time", "--share", setup, "--net", c.Dir+":"+id)
	}
	c.First, c.Second = machine("host-a", "1"), machine("host-b", "3")
	c.Trio = &Trio{Standby: c.Second, Pair: Pair{T: t, NodeID: "node-1@" + NodeAddress, Storage: c.First, Node: machine("node", "2")}}
	for _, g := range []*Guest{c.First, c.Second} {
		g.Flags = append(g.Flags, "--disk", c.DiskFile(g, 0)+":6G", "--disk", c.DiskFile(g, 1)+":256M", "--share", g.Cached("openssh"))
	}
	text, err := os.ReadFile(filepath.Join(c.Node.Tree, replicationPage))
	if err = errors.Join(err, os.Mkdir(setup, 0o700)); err != nil {
		t.Fatal(err)
	}
	c.Page = markdown.Parse(string(text))
	c.AdaptNames()
	return c
}

// ZpoolOf returns the name of a host's ZFS pool.
func (c *ReplicaCluster) ZpoolOf(g *Guest) string {
	return map[*Guest]string{c.First: "tank", c.Second: "vault"}[g]
}

// HostList returns the list of hosts, with a line for each host.
func (c *ReplicaCluster) HostList() string {
	list := "hosts:"
	for _, g := range []*Guest{c.First, c.Second} {
		pools := fmt.Sprintf("{name: tank, parent: %s/csi, addresses: [%s]%s}", c.ZpoolOf(g), c.AddressOf(g), map[*Guest]string{c.StandbyHost: ", standbyEvery: 1h"}[g])
		if c.HasSecondPool && g == c.Second {
			pools += ", {name: second, parent: vault/second}"
		}
		list += fmt.Sprintf("\n- {name: %s, address: %s, pools: [%s]}", g.Name, c.AddressOf(g), pools)
	}
	return list
}

// Configure writes the configuration of a host, with some lines added.
func (c *ReplicaCluster) Configure(g *Guest, lines ...string) {
	g.Sh("mkdir -p /etc/tarn")
	g.Write(ConfigFile, append([]string{diskSettings + "mode: controller", HTTPSetting, `kms: [{name: local, endpoint: "unix:///run/tarn/kms.sock"}]`, "kmsKeyFile: " + KMSKeyFile, c.HostList()}, lines...)...)
}

// Restart restarts the daemon of a host with some lines added to its configuration.
func (c *ReplicaCluster) Restart(g *Guest, lines ...string) {
	StopDaemon(g, "TERM")
	c.Configure(g, lines...)
	StartDaemon(g)
}

// startServers brings a booted host up to the start of Tarn. zpool is a script that creates or imports its ZFS pool.
func (c *ReplicaCluster) startServers(g *Guest, zpool string) {
	g.Sh(jumboFrames + KeepState + zpool + "\nhack/vm/services start nfs lio; ln -sf $PWD/bin/tarn /usr/local/bin; install -m 600 /mnt/setup/{master.key,kms.keys} /var/lib/tarn")
	g.Start("bin/tarn", "kms", "serve", "--key-file", KMSKeyFile, "--endpoint", "unix:///run/tarn/kms.sock")
	c.Configure(g)
}

// BootAgain brings a host that has lost power up to the start of Tarn.
func (c *ReplicaCluster) BootAgain(g *Guest) {
	g.Boot()
	c.startServers(g, "zpool import -f "+c.ZpoolOf(g))
}

// PrepareHosts boots all machines, and brings both hosts up to the start of a version of Tarn.
func (c *ReplicaCluster) PrepareHosts(tarn string) {
	c.BootAll(c.Guests()...)
	c.EquipHosts(tarn, c.Node)
}

// EquipHosts is like PrepareHosts, for hosts that have booted. nodeOn is as for Enlist.
func (c *ReplicaCluster) EquipHosts(tarn string, nodeOn *Guest) {
	c.First.Sh("bin/tarn key --create; bin/tarn key node-1 --output /mnt/setup/node.key; bin/tarn kms rotate --key-file " + KMSKeyFile +
		"; cp -p /var/lib/tarn/{master.key,kms.keys} /mnt/setup; sync")
	c.startServers(c.First, "zpool create tank vda; zfs create tank/csi")
	c.startServers(c.Second, "zpool create -o ashift=12 vault vda")
	c.hosts = c.HostList()
	c.Enlist(tarn, nodeOn)
	c.CanEncrypt = !strings.HasPrefix(c.First.Sh("cat /sys/module/zfs/version"), "2.1.")
}

// InstallWithPools boots all machines with systemd, runs the installer, and creates an empty ZFS pool on each host.
func (c *ReplicaCluster) InstallWithPools() {
	c.EmptyRoot = c.Node.Cached("systemd-root")
	for _, g := range c.Guests() {
		c.WriteRoot(g, "")
		g.Flags = append(g.Flags, "--root", c.RootFile(g))
	}
	c.Install()
	c.First.Sh("modprobe zfs; zpool create tank /dev/disk/by-id/virtio-disk0")
	c.Second.Sh("modprobe zfs; zpool create vault /dev/disk/by-id/virtio-disk0")
}

// StartMultipath lets the node's multipathd take every iSCSI disk, and queue its I/O without limit.
func (c *ReplicaCluster) StartMultipath() {
	c.Node.Sh(`printf 'defaults {\n find_multipaths greedy\n}\nblacklist {\n devnode "^vd"\n}\noverrides {\n no_path_retry queue\n}\n' >/etc/multipath.conf; hack/vm/services start multipath`)
}

// UseCopiedVolumes starts a writer on each kind of volume that the hosts can copy.
func (c *ReplicaCluster) UseCopiedVolumes() {
	if c.CanEncrypt {
		c.UseVolumes()
	} else {
		c.CreateVolumes()
	}
}

// Refuses expects that a script fails, and that its output has some texts.
func (c *ReplicaCluster) Refuses(g *Guest, script string, texts ...string) {
	c.T.Helper()
	out, err := g.Try(script)
	if err == nil || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out+err.Error(), text) }) {
		c.T.Fatalf("%s gives %v, want a refusal with %q:\n%s", script, err, texts, out)
	}
}

// These are scripts for a host.
const (
	CutReplication = "nft 'table inet cut { chain o { type filter hook output priority 0; tcp dport 9803 drop; }; }'"
	exportsNothing = "! { ls /etc/exports.d /sys/kernel/config/{target/iscsi,nvmet/subsystems}; cat /proc/mounts; } | grep -E 'tarn-.*exports|^[in]qn|/tank/csi' >&2"
)
