//go:build vm

package machines

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/harness"
)

// maxPause limits a request during the loss of one link.
const maxPause = 20 * time.Second

const linkedNode = " --protocols " + harness.AllProtocols + " --http-address 9805 --reconcile-interval 20s"

// networks holds the prefix of each link's addresses. The links share one network card.
var networks = []string{"192.0.2.", "198.51.100."}

var diskProtocols = []string{"iscsi", "nvme"}

// links is a trio with two links. The pool tank can move. The node reaches the pool left without the directory.
type links struct{ cluster }

// TestLinks cuts links under iSCSI and NVMe disks. TARN_CUTS is the number of cuts of each link.
func TestLinks(t *testing.T) {
	l, cuts := &links{clusterOf(describeTrio(t))}, numberFrom(t, "TARN_CUTS", "10")
	l.losesPaths = true
	l.playScenarios(l.setUp, []scenario{
		{"EachLink", func() { l.cutInTurn(cuts) }},
		{"LatePath", l.latePath},
		{"Expansion", l.expandOnOneLink},
		{"BothLinks", l.bothLinks},
		{"Move", l.moveToOtherLinks},
		{"Records", l.verifyAll},
		{"NoPath", l.unstageWithoutPaths},
	})
}

func clusterOf(m *trio) cluster { return cluster{moveTest: moveTest{trio: m}, dir: m.t.TempDir()} }

func addSecondLink(g *guest, firstAddress string) {
	g.sh("ip address add " + strings.Replace(firstAddress, networks[0], networks[1], 1) + "/24 dev eth0")
}

func serveOnBothLinks(g *guest) {
	addSecondLink(g, storageAddress)
	pool := "multipath: true, addresses: [192.0.2.1, 198.51.100.1, 192.0.2.3, 198.51.100.3]"
	g.write(configFile, "mode: controller", directorySetting, harness.SettingsFor("nvme"), "pools:",
		"- {name: tank, parent: tank/csi, "+pool+"}", "- {name: left, parent: left/csi, nvmePort: 4421, "+pool+"}")
	startDaemon(g)
}

func (l *links) setUp() {
	const flags = linkedNode + " --iscsi-outage 10m"
	l.node.flags = append(l.node.flags, "--share", l.node.cached("fio"))
	for _, g := range l.guests() {
		g.flags = append(g.flags, "--coarse-time")
	}
	l.bootAll(l.storage, l.node)
	l.prepareFirstHost()
	serveOnBothLinks(l.storage)
	l.prepareNode()
	addSecondLink(l.node, nodeAddress)
	l.node.sh("hack/vm/services start multipath")
	l.startNode(directNode + flags)
	waitReady(l.t, l.storage, "")
	l.volumes = l.provideEach("left", "direct", "ext4")
	l.restartNode(followingNode + flags)
	l.volumes = slices.Concat(l.volumes, l.provideEach("tank", "xfs", "xfs"), l.provideEach("tank", "block", "block"))
	l.startWriters(l.volumes)
	l.awaitPaths(2 * len(l.volumes))
	l.identity = l.mountsAndDisks()
}

// provideEach mounts a new volume of each protocol.
func (l *links) provideEach(pool, name, kind string) (volumes []usedVolume) {
	for _, protocol := range diskProtocols {
		volumes = append(volumes, l.provide(l.storage, pool, name+"-"+protocol, kind, protocol))
	}
	return volumes
}

// cut makes the storage host drop all packets of some links. The node gets no error.
func (l *links) cut(prefixes ...string) {
	set := "{ " + strings.Join(prefixes, "0/24, ") + "0/24 }"
	l.storage.sh("nft 'table inet cut { chain i { type filter hook input priority -400; iif != lo ip daddr " + set +
		" drop; }; chain o { type filter hook output priority 0; oif != lo ip saddr " + set + " drop; }; }'")
}

func (l *links) repair() { l.storage.sh("nft delete table inet cut") }

// awaitPaths waits until the node's kernel uses a number of paths. NVMe's spare controllers have a long delay, and do not count.
func (l *links) awaitPaths(n int) {
	l.t.Helper()
	l.soon(l.node, fmt.Sprintf(`shopt -s nullglob; paths=$(dmsetup status --target multipath; for c in /sys/class/nvme/*; do echo "$(<$c/state) $(<$c/reconnect_delay) $c"; done); echo "$paths"
[ $(grep -oE ':[0-9]+ A |^live [0-9] ' <<<"$paths" | wc -l) = %d ]`, n))
}

func (l *links) cutInTurn(cuts int) {
	l.continues(l.volumes...)
	longest := l.underFio(l.volumes, func() {
		for i := range cuts * len(networks) {
			l.cut(networks[i%2])
			l.awaitPaths(len(l.volumes))
			line := fmt.Sprintf("cut %d:", i+1)
			for _, v := range l.volumes {
				pause := l.pause(v)
				line += fmt.Sprintf(" %s %.1f s", v.name, pause.Seconds())
				l.wantShort(v.name, pause)
			}
			l.t.Log(line)
			l.repair()
			l.awaitPaths(2 * len(l.volumes))
		}
	})
	for name, pause := range longest {
		l.wantShort(name, pause)
	}
	l.undisturbed()
}

func (l *links) wantShort(name string, pause time.Duration) {
	l.t.Helper()
	if pause > maxPause {
		l.t.Errorf("%s has paused for %s, want at most %s", name, pause, maxPause)
	}
}

// latePath attaches volumes while the first link is down. They must later survive on that link alone.
func (l *links) latePath() {
	l.cut(networks[0])
	late := l.provideEach("tank", "late", "ext4")
	l.startWriters(late)
	all := len(l.volumes) + len(late)
	l.shows(l.node, fmt.Sprint(all, " volumes with a missing path"), `tarn_problems{reason="PathsMissing",severity="warning"} 1`)
	l.wantPathsMissing(late, true)
	l.repair()
	l.awaitPaths(2 * all)
	l.wantPathsMissing(late, false)
	l.soon(l.node, `busybox wget -qO /run/metrics http://127.0.0.1:9805/metrics; ! grep '^tarn_problems.*PathsMissing.* [1-9]' /run/metrics`)
	l.cut(networks[1])
	for _, v := range late {
		l.wantShort(v.name, l.pause(v))
	}
	for _, v := range late {
		l.finish(v)
	}
	l.repair()
	l.awaitPaths(2 * len(l.volumes))
	l.undisturbed()
}

func (l *links) wantPathsMissing(volumes []usedVolume, want bool) {
	l.t.Helper()
	for _, v := range volumes {
		health := l.node.call("csi.v1.Node/NodeGetVolumeHealth", fmt.Sprintf(`{"volume_id":%q}`, v.id))
		if strings.Contains(health, "PathsMissing") != want {
			l.t.Errorf("%s has the health %s, want PathsMissing: %t", v.name, health, want)
		}
	}
}

// expandOnOneLink grows the volumes while the first link is down. The raw disks must then reach their new end over that link alone.
func (l *links) expandOnOneLink() {
	const sizeMiB = 448
	size := fmt.Sprintf(`"capacity_range":{"required_bytes":%d}`, sizeMiB<<20)
	l.cut(networks[0])
	l.awaitPaths(len(l.volumes))
	for _, v := range l.volumes {
		l.storage.call("csi.v1.Controller/ControllerExpandVolume", fmt.Sprintf(`{"volume_id":%q,%s}`, v.id, size))
		l.node.call("csi.v1.Node/NodeExpandVolume", fmt.Sprintf(`{"volume_id":%q,%s,"volume_path":"/mnt/%s/target"}`, v.id, size, v.name))
	}
	l.repair()
	l.awaitPaths(2 * len(l.volumes))
	l.cut(networks[1])
	l.awaitPaths(len(l.volumes))
	for _, protocol := range diskProtocols {
		l.node.sh(fmt.Sprintf("timeout 60 dd if=/dev/zero of=/mnt/block-%s/target bs=1M seek=%d count=1 oflag=direct conv=nocreat", protocol, sizeMiB-1))
	}
	l.repair()
	l.awaitPaths(2 * len(l.volumes))
	l.identity = l.mountsAndDisks() // iSCSI has replaced the lost sessions
	l.undisturbed()
}

// bothLinks cuts all paths for longer than any timer of a path.
func (l *links) bothLinks() {
	l.underFio(l.volumes, func() {
		l.cut(networks...)
		l.awaitPaths(0)
		time.Sleep(3 * maxPause)
		l.repair()
		l.awaitPaths(2 * len(l.volumes))
		l.undisturbed()
	})
}

// moveToOtherLinks moves the pool to a host that has started without its second address, as with a pulled cable.
// The volumes must get both paths to it.
func (l *links) moveToOtherLinks() {
	for _, v := range l.volumes[:len(diskProtocols)] {
		l.finish(v)
	}
	l.volumes = l.volumes[len(diskProtocols):]
	l.identity = l.mountsAndDisks()
	l.standby.boot()
	prepareHost(l.standby)
	l.standby.write(configFile, "mode: controller", directorySetting, harness.SettingsFor("nvme"), "hostName: b",
		"hosts: [{name: b, address: 192.0.2.3, pools: [{name: tank, multipath: true, addresses: [192.0.2.3, 198.51.100.3]}]}]")
	startDaemon(l.standby, "--reconcile-interval", "20s")
	l.soon(l.standby, "bin/tarn directory | grep node-1")
	l.underFio(l.volumes, func() {
		l.drain()
		l.takeOver("")
		l.awaitPaths(len(l.volumes))
		l.wantPathsMissing(l.volumes, true)
		addSecondLink(l.storage, secondAddress)
		l.awaitPaths(2 * len(l.volumes))
		l.undisturbed()
	})
	l.standby.kill()
	l.cutInTurn(1)
}

func (l *links) verifyAll() {
	l.node.sh("umount -l /mnt/fio")
	l.verifyAndRemove()
	l.node.sh("! dmsetup table | grep : >&2")
	fmt.Printf("links: %d records verified, none lost, no I/O error, no remount\n", l.records)
}

// unstageWithoutPaths cuts all links. Writes must fail, but only after the whole outage.
func (l *links) unstageWithoutPaths() {
	const outage = 2 * maxPause
	l.restartNode(directNode + linkedNode + " --iscsi-outage " + outage.String())
	idle, busy := l.provideEach("tank", "idle", "block"), l.provideEach("tank", "busy", "ext4")
	all := slices.Concat(idle, busy)
	for _, v := range all {
		l.node.sh(stamp(v, "synced"))
	}
	l.node.sh("udevadm settle")
	l.cut(networks...)
	for _, v := range busy {
		l.node.start("bash", "-c", stamp(v, "queued")+" || echo $SECONDS >/run/"+v.name)
	}
	l.awaitPaths(0)
	for _, v := range idle {
		l.down(v.volume)
	}
	for _, v := range busy {
		seconds := l.number(l.soon(l.node, "grep . /run/"+v.name))
		if l.t.Logf("%s: the write has failed after %.0f s", v.name, seconds); seconds < outage.Seconds() {
			l.t.Errorf("%s has not waited for %s", v.name, outage)
		}
		l.down(v.volume)
	}
	l.node.sh("! { dmsetup table | grep : || find /sys/class/{nvme,iscsi_session} -mindepth 1 | grep .; } >&2")
	l.repair()
	for _, v := range all {
		l.mount(v)
		l.node.sh("[ $(head -n 1 " + v.path + ") = synced ]")
		l.down(v.volume)
		l.remove(v.volume)
	}
	l.leftNothing()
}
