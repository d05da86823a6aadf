//go:build vm

package machines

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/docs/markdown"
	"github.com/tarn-csi/tarn/test/harness"
)

const (
	replicationPage = "docs/replication.md"
	// releasedTarn is version 0.2.0, which `make migrate` builds.
	releasedTarn = "bin/tarn-0.2.0"
)

// copies is a trio whose hosts have separate disks, and ZFS pools with different names. It follows replicationPage.
type copies struct {
	cluster
	// canEncrypt is false if the guests' OpenZFS must not send encrypted volumes.
	canEncrypt bool
	// isRouted makes the hosts accept routers, and gives the second host a pool of its own.
	isRouted bool
}

// TestMigrate copies a pool between two hosts while a node writes. TARN_MOVES is the number of migrations there and back.
func TestMigrate(t *testing.T) {
	c, trips := describeCopies(t), numberFrom(t, "TARN_MOVES", "3")
	c.playScenarios(c.setUp, []scenario{
		{"Obstacles", c.obstacles},
		{"ThereAndBack", func() { c.thereAndBack(trips) }},
		{"Interruptions", c.interruptions},
		{"Records", c.verifyFilesystems},
		{"Promotion", func() { c.promotion(); c.wayBack() }},
		{"Throughput", c.throughput},
	})
}

func describeCopies(t *testing.T) *copies {
	c := &copies{cluster: cluster{dir: t.TempDir()}}
	setup := filepath.Join(c.dir, "setup")
	machine := func(name, id string) *guest {
		return newGuest(t, name, "--coarse-time", "--share", setup, "--net", c.dir+":"+id)
	}
	c.first, c.second = machine("host-a", "1"), machine("host-b", "3")
	c.trio = &trio{standby: c.second, pair: pair{t: t, nodeID: "node-1@" + nodeAddress, storage: c.first, node: machine("node", "2")}}
	for _, g := range []*guest{c.first, c.second} {
		g.flags = append(g.flags, "--disk", c.diskFile(g, 0)+":6G", "--disk", c.diskFile(g, 1)+":256M", "--share", g.cached("openssh"))
	}
	text, err := os.ReadFile(filepath.Join(c.node.root, replicationPage))
	if err = errors.Join(err, os.Mkdir(setup, 0o700)); err != nil {
		t.Fatal(err)
	}
	c.page = markdown.Parse(string(text))
	c.adaptNames("--to storage-1", "--to "+storageAddress, "--to storage-2", "--to "+secondAddress) // only the list of hosts has names
	return c
}

func (c *copies) zpoolOf(g *guest) string {
	return map[*guest]string{c.first: "tank", c.second: "vault"}[g]
}

func (c *cluster) addressOf(g *guest) string {
	return map[*guest]string{c.first: storageAddress, c.second: secondAddress, c.node: nodeAddress}[g]
}

// configure writes the configuration of a host, with some lines added.
func (c *copies) configure(g *guest, lines ...string) {
	if c.isRouted {
		lines = append(lines, "router: {port: 9802}")
	}
	if c.isRouted && g == c.second {
		lines = slices.Insert(lines, 0, "- {name: second, parent: vault/second, addresses: ["+secondAddress+"]}")
	}
	text := fmt.Sprintf(`mode: controller
httpAddress: "9805"
kms: [{name: local, endpoint: "unix:///run/tarn/kms.sock"}]
directory: {address: "9806", servers: [%s, %s], certDir: /mnt/setup/certs/host}
pools:
- {name: tank, parent: %s/csi, addresses: [%s]}
%s`, storageAddress, secondAddress, c.zpoolOf(g), c.addressOf(g), strings.Join(lines, "\n"))
	g.sh("mkdir -p /etc/tarn; echo " + quote(diskSettings+text) + " >/etc/tarn/tarn.yaml")
}

// restart restarts the daemon of a host with some lines added to its configuration.
func (c *copies) restart(g *guest, lines ...string) {
	stopDaemon(g, "TERM")
	c.configure(g, lines...)
	startDaemon(g)
}

// startServers brings a booted host up to the start of Tarn. zpool is a script that creates or imports its ZFS pool.
func (c *copies) startServers(g *guest, zpool string) {
	g.sh(jumboFrames + persistent + zpool + "\nhack/vm/services start nfs lio; ln -sf $PWD/bin/tarn /usr/local/bin; install -m 600 /mnt/setup/{master.key,kms.keys} /var/lib/tarn")
	g.start("bin/tarn", "kms", "serve", "--key-file", kmsKeyFile, "--endpoint", "unix:///run/tarn/kms.sock")
	c.configure(g, c.released("replication", 0)...)
}

func (c *copies) bootAgain(g *guest) {
	g.boot()
	c.startServers(g, "zpool import -f "+c.zpoolOf(g))
}

// prepareHosts boots all machines, and brings both hosts up to the start of Tarn.
func (c *copies) prepareHosts() {
	c.bootAll(c.guests()...)
	c.equipHosts()
}

func (c *copies) equipHosts() {
	c.first.sh("bin/tarn cert --dir /mnt/setup/certs; bin/tarn key --create; bin/tarn key node-1 --output /mnt/setup/node.key; bin/tarn kms rotate --key-file " + kmsKeyFile +
		"; cp -p /var/lib/tarn/{master.key,kms.keys} /mnt/setup; sync")
	c.startServers(c.first, "zpool create tank vda; zfs create tank/csi")
	c.startServers(c.second, "zpool create -o ashift=12 vault vda")
	c.canEncrypt = !strings.HasPrefix(c.first.sh("cat /sys/module/zfs/version"), "2.1.")
}

func (c *copies) startMultipath() {
	c.node.sh(`printf 'defaults {\n find_multipaths greedy\n}\nblacklist {\n devnode "^vd"\n}\noverrides {\n no_path_retry queue\n}\n' >/etc/multipath.conf; hack/vm/services start multipath`)
}

// useCopiedVolumes starts a writer on each kind of volume that the hosts can copy.
func (c *copies) useCopiedVolumes() {
	if c.canEncrypt {
		c.useVolumes()
	} else {
		c.createVolumes()
	}
}

// setUp lets the released version create and stage the volumes, and then upgrades all machines.
func (c *copies) setUp() {
	c.prepareHosts()
	c.configure(c.first)
	program, flags := releasedTarn, followingNode
	if diskProtocol == "nvme" { // the released version lacks it
		program, flags = "bin/tarn", flags+" --protocols "+harness.AllProtocols
	}
	startProgram(c.first, program)
	startDaemon(c.second)
	c.prepareNode()
	c.startMultipath()
	startProgram(c.node, program, strings.Fields(flags)...)
	waitReady(c.t, c.first, "")
	c.useCopiedVolumes()
	c.restart(c.first, c.released("replication", 0)...)
	c.restartNode(followingNode)
	waitReady(c.t, c.first, "")
}

func (c *cluster) restartNode(flags string) {
	stopDaemon(c.node, "TERM")
	c.startNode(flags)
}

// refuses expects that a script fails, and that its output has some texts.
func (c *copies) refuses(g *guest, script string, texts ...string) {
	c.t.Helper()
	out, err := g.try(script)
	if err == nil || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out+err.Error(), text) }) {
		c.t.Fatalf("%s gives %v, want a refusal with %q:\n%s", script, err, texts, out)
	}
}

func (c *copies) migration() string { return "tarn pool migrate tank --to " + c.addressOf(c.standby) }

func (c *copies) obstacles() {
	c.restartNode(directNode)
	direct := c.use(c.storage, "tank", "direct", "nfs")
	c.restartNode(strings.TrimSuffix(followingNode, " --directory-server "+secondAddress))
	c.storage.sh("zfs create tank/csi/foreign")
	c.refuses(c.storage, c.migration()+" --dry-run", "tank/direct", "do not know the target: node-1", "tank/csi/foreign")
	c.storage.sh("zfs destroy tank/csi/foreign")
	c.finish(direct)
	c.restartNode(followingNode)
	c.undisturbed()
}

// migrate runs a migration that must succeed, and returns the longest pause of a writer.
func (c *copies) migrate() (longest time.Duration) {
	c.t.Helper()
	c.t.Log(c.storage.sh(c.migration() + " 2>&1 | tee /dev/stderr"))
	for _, v := range c.volumes {
		longest = max(longest, c.pause(v))
	}
	c.hasMoved()
	return longest
}

func (c *copies) hasMoved() {
	c.t.Helper()
	c.storage, c.standby = c.standby, c.storage
	c.undisturbed()
	c.standby.sh(exportsNothing)
}

// These are scripts for a host.
const (
	cutReplication = "nft 'table inet cut { chain o { type filter hook output priority 0; tcp dport 9803 drop; }; }'"
	exportsNothing = "! { ls /etc/exports.d /sys/kernel/config/{target/iscsi,nvmet/subsystems}; cat /proc/mounts; } | grep -E 'tarn-.*exports|^[in]qn|/tank/csi' >&2"
)

// thereAndBack changes the pool before each migration. Afterwards, it uses what the other host has created.
func (c *copies) thereAndBack(trips int) {
	for i := range 2 * trips {
		v := c.volumes[(i+3)%len(c.volumes)]
		size := fmt.Sprintf(`"capacity_range":{"required_bytes":%d}`, (400+16*i)<<20)
		c.storage.call("csi.v1.Controller/ControllerExpandVolume", fmt.Sprintf(`{"volume_id":%q,%s}`, v.id, size))
		c.storage.call("csi.v1.Controller/CreateSnapshot", fmt.Sprintf(`{"source_volume_id":%q,"name":"s"}`, v.id))
		clone := c.restore(v, size)
		c.ask("start", clone.path)
		withoutClone := c.identity
		c.identity = c.mountsAndDisks()
		if i == 0 {
			c.follow(c.first, "migrate", 0)
			c.hasMoved()
		} else {
			c.t.Logf("the longest pause was %s", c.migrate())
		}
		c.node.call("csi.v1.Node/NodeExpandVolume", fmt.Sprintf(`{"volume_id":%q,%s,"volume_path":"/mnt/%s/target"}`, v.id, size, v.name))
		c.continues(clone)
		clone.on = c.storage
		c.finish(clone)
		c.identity = withoutClone
		c.storage.sh("tarn snapshots --json | grep -F " + quote(`"`+v.id+`@s"`))
		c.storage.call("csi.v1.Controller/DeleteSnapshot", fmt.Sprintf(`{"snapshot_id":"%s@s"}`, v.id))
		c.storage.sh("! zfs list -t all | grep -E 'restored|@s |deleted' >&2")
	}
}

// restore makes a linked clone of a volume's snapshot, and mounts it.
func (c *copies) restore(of usedVolume, size string) usedVolume {
	name := "restored-" + of.name
	v := usedVolume{&volume{on: c.storage, name: name, id: "tank/" + name}, of.capability, strings.Replace(of.path, of.name, name, 1)}
	disk := fmt.Sprintf(`"protocol":%q`, diskProtocol)
	parameters := cmp.Or(map[string]string{"nfs": `"protocol":"nfs"`, "encrypted": disk + `,"encryption":"on"`}[of.name], disk)
	c.storage.call("csi.v1.Controller/CreateVolume", fmt.Sprintf(
		`{"name":%q,%s,"volume_capabilities":[%s],"parameters":{%s},"volume_content_source":{"snapshot":{"snapshot_id":"%s@s"}}}`, name, size, v.capability, parameters, of.id))
	c.attach(v)
	c.node.sh("cmp -n 4096 " + of.path + " " + v.path)
	return v
}

// interruptAt starts a migration, and runs a script on its host as soon as it has printed a text.
func (c *copies) interruptAt(text, script string) {
	c.t.Helper()
	c.storage.sh(fmt.Sprintf(": >/run/migration; setsid %s >>/run/migration 2>&1 </dev/null & pid=$!; grep -q -m 1 %s <(tail -f -s 0.1 --pid $pid /run/migration 2>&1) || { cat /run/migration >&2; exit 1; }; %s",
		c.migration(), quote(text), script))
}

// interruptions ends one migration in three ways. The tests of pkg/replica cut the power at each command.
func (c *copies) interruptions() {
	c.interruptAt("removing the exports", "kill -TERM $pid")
	c.undisturbed()
	c.interruptAt("removing the exports", "kill -KILL $(</run/tarn.pid)")
	startDaemon(c.storage)
	// The target cannot be reached, so the old host loses power while no copy is active.
	c.storage.sh(cutReplication + "; nft flush table inet cut") // loading the modules would take too long later
	c.interruptAt("final round", cutReplication)
	c.eventually(c.storage, "grep 'this copy is demoted' /run/migration")
	c.storage.kill()
	c.bootAgain(c.storage)
	c.refuses(c.storage, releasedTarn+" volumes --mode controller --address 192.0.2.1 --pool tank="+c.zpoolOf(c.storage)+"/csi", "standby of")
	startDaemon(c.storage)
	c.refuses(c.standby, "tarn pool promote tank --yes", "is handing pool tank over")
	c.eventually(c.storage, "tarn pool status | grep 'the handover is not confirmed'")
	c.migrate()
}

// verifyFilesystems ends the writers. The volumes are mounted again afterwards.
func (c *copies) verifyFilesystems() {
	for _, v := range c.volumes {
		c.verify(v)
		c.detach(v)
		c.fsck(v)
		c.attach(v)
	}
	c.identity = c.mountsAndDisks()
	fmt.Printf("migrate: %d records verified, none lost, no I/O error, no remount\n", c.records)
}

func (c *copies) detach(v usedVolume) {
	c.t.Helper()
	c.down(v.volume)
	v.on = c.storage
	c.storage.call("csi.v1.Controller/ControllerUnpublishVolume", fmt.Sprintf(`{"volume_id":%q,"node_id":%q}`, v.id, c.nodeID))
}

func (c *copies) fsck(v usedVolume) {
	c.t.Helper()
	if tool := map[string]string{"ext4": "e2fsck -fn", "encrypted": "e2fsck -fn", "xfs": "xfs_repair -n"}[v.name]; tool != "" {
		c.storage.sh(tool + " /dev/zvol/" + c.zpoolOf(c.storage) + "/csi/" + v.name + " >&2")
	}
}
