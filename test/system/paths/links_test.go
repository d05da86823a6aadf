//go:build vm

// Package paths tests a node's connections to its disks: multipath, and NVMe's reconnects.
package paths

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/lab"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

// maxPause limits a request during the loss of one link.
const maxPause = 20 * time.Second

const linkedNode = " --protocols " + realdaemon.AllProtocols + " --http-address 9805 --reconcile-interval 20s"

// networks holds the prefix of each link's addresses. The links share one network card.
var networks = []string{"192.0.2.", "198.51.100."}

var diskProtocols = []string{"iscsi", "nvme"}

// links is a trio with two links. The pool tank can move. The node reaches the pool left without the directory.
type links struct{ *lab.Cluster }

// TestLinks cuts links under iSCSI and NVMe disks. TARN_CUTS is the number of cuts of each link.
func TestLinks(t *testing.T) {
	l, cuts := &links{lab.ClusterOf(lab.NewTrio(t))}, lab.NumberFrom(t, "TARN_CUTS", "10")
	l.LosesPaths = true
	l.PlayScenarios(l.setUp,
		lab.NewScenario("EachLink", func() { l.cutInTurn(cuts) }),
		lab.NewScenario("LatePath", l.latePath),
		lab.NewScenario("Expansion", l.expandOnOneLink),
		lab.NewScenario("BothLinks", l.bothLinks),
		lab.NewScenario("Move", l.moveToOtherLinks),
		lab.NewScenario("Records", l.verifyAll),
		lab.NewScenario("NoPath", l.unstageWithoutPaths),
	)
}

func onSecondLink(firstAddress string) string {
	return strings.Replace(firstAddress, networks[0], networks[1], 1)
}

func addSecondLink(g *lab.Guest, firstAddress string) {
	g.Sh("cd /sys/class/net; ip address add " + onSecondLink(firstAddress) + "/24 dev e*")
}

func (l *links) serve(g *lab.Guest, flags ...string) {
	pool := func(address string) string {
		return "multipath: true, addresses: [" + address + ", " + onSecondLink(address) + "]"
	}
	g.Write(lab.ConfigFile, "mode: controller", realdaemon.SettingsFor("nvme"), "hosts:",
		fmt.Sprintf("- {name: %s, address: %s, pools: [{name: tank, %s}, {name: left, nvmePort: 4421, %[3]s}]}", l.Storage.Name, lab.StorageAddress, pool(lab.StorageAddress)),
		fmt.Sprintf("- {name: %s, address: %s, pools: [{name: tank, %s}]}", l.Standby.Name, lab.SecondAddress, pool(lab.SecondAddress)))
	lab.StartDaemon(g, flags...)
}

func (l *links) setUp() {
	l.Node.Flags = append(l.Node.Flags, "--share", l.Node.Cached("fio"))
	for _, g := range l.Guests() {
		g.Flags = append(g.Flags, "--coarse-time")
	}
	l.BootAll(l.Guests()...)
	l.PrepareFirstHost()
	lab.PrepareHost(l.Standby)
	l.Enlist("bin/tarn", l.Node)
	addSecondLink(l.Storage, lab.StorageAddress)
	l.serve(l.Storage)
	l.serve(l.Standby)
	l.AwaitGap(false)
	l.Standby.Kill()
	l.PrepareNode()
	addSecondLink(l.Node, lab.NodeAddress)
	l.Node.Sh("hack/vm/services start multipath")
	l.StartNode(lab.DirectNode + linkedNode)
	lab.WaitReady(l.T, l.Storage, "")
	l.Volumes = l.provideEach("left", "direct", "ext4")
	l.RestartNode(lab.FollowingNode + linkedNode)
	l.Volumes = slices.Concat(l.Volumes, l.provideEach("tank", "xfs", "xfs"), l.provideEach("tank", "block", "block"))
	l.StartWriters(l.Volumes)
	l.awaitPaths(2 * len(l.Volumes))
	l.Identity = l.MountsAndDisks()
}

// provideEach mounts a new volume of each protocol.
func (l *links) provideEach(pool, name, kind string) (volumes []lab.UsedVolume) {
	for _, protocol := range diskProtocols {
		volumes = append(volumes, l.Provide(l.Storage, pool, name+"-"+protocol, kind, protocol))
	}
	return volumes
}

// cut makes the storage host drop all packets of some links. The node gets no error.
func (l *links) cut(prefixes ...string) { cutOn(l.Storage, prefixes...) }

func cutOn(host *lab.Guest, prefixes ...string) {
	set := "{ " + strings.Join(prefixes, "0/24, ") + "0/24 }"
	host.Sh("nft 'table inet cut { chain i { type filter hook input priority -400; iif != lo ip daddr " + set +
		" drop; }; chain o { type filter hook output priority 0; oif != lo ip saddr " + set + " drop; }; }'")
}

func (l *links) repair() { l.Storage.Sh("nft delete table inet cut") }

// awaitPaths waits until the node's kernel uses a number of paths. NVMe's spare controllers have a long delay, and do not count.
func (l *links) awaitPaths(n int) {
	l.T.Helper()
	l.Soon(l.Node, fmt.Sprintf(`shopt -s nullglob; paths=$(dmsetup status --target multipath; for c in /sys/class/nvme/*; do echo "$(<$c/state) $(<$c/reconnect_delay) $c"; done); echo "$paths"
[ $(grep -oE ':[0-9]+ A |^live [0-9] ' <<<"$paths" | wc -l) = %d ]`, n))
}

func (l *links) cutInTurn(cuts int) {
	l.Continues(l.Volumes...)
	longest := l.underFio(l.Volumes, func() {
		for i := range cuts * len(networks) {
			l.cut(networks[i%2])
			l.awaitPaths(len(l.Volumes))
			line := fmt.Sprintf("cut %d:", i+1)
			for _, v := range l.Volumes {
				pause := l.Pause(v)
				line += fmt.Sprintf(" %s %.1f s", v.Name, pause.Seconds())
				l.wantShort(v.Name, pause)
			}
			l.T.Log(line)
			l.repair()
			l.awaitPaths(2 * len(l.Volumes))
		}
	})
	for name, pause := range longest {
		l.wantShort(name, pause)
	}
	l.Undisturbed()
}

func (l *links) wantShort(name string, pause time.Duration) {
	l.T.Helper()
	if pause > maxPause {
		l.T.Errorf("%s has paused for %s, want at most %s", name, pause, maxPause)
	}
}

// latePath attaches volumes while the first link is down. They must later survive on that link alone.
func (l *links) latePath() {
	l.cut(networks[0])
	late := l.provideEach("tank", "late", "ext4")
	l.StartWriters(late)
	all := len(l.Volumes) + len(late)
	l.Shows(l.Node, fmt.Sprint(all, " volumes with a missing path"), `tarn_problems{reason="PathsMissing",severity="warning"} 1`)
	l.wantPathsMissing(late, true)
	l.repair()
	l.awaitPaths(2 * all)
	l.wantPathsMissing(late, false)
	l.Soon(l.Node, `busybox wget -qO /run/metrics http://127.0.0.1:9805/metrics; ! grep '^tarn_problems.*PathsMissing.* [1-9]' /run/metrics`)
	l.cut(networks[1])
	for _, v := range late {
		l.wantShort(v.Name, l.Pause(v))
	}
	for _, v := range late {
		l.Finish(v)
	}
	l.repair()
	l.awaitPaths(2 * len(l.Volumes))
	l.Undisturbed()
}

func (l *links) wantPathsMissing(volumes []lab.UsedVolume, want bool) {
	l.T.Helper()
	for _, v := range volumes {
		health := l.Node.Call("csi.v1.Node/NodeGetVolumeHealth", fmt.Sprintf(`{"volume_id":%q}`, v.ID))
		if strings.Contains(health, "PathsMissing") != want {
			l.T.Errorf("%s has the health %s, want PathsMissing: %t", v.Name, health, want)
		}
	}
}

// expandOnOneLink grows the volumes while the first link is down. The raw disks must then reach their new end over that link alone.
func (l *links) expandOnOneLink() {
	const sizeMiB = 448
	size := fmt.Sprintf(`"capacity_range":{"required_bytes":%d}`, sizeMiB<<20)
	l.cut(networks[0])
	l.awaitPaths(len(l.Volumes))
	for _, v := range l.Volumes {
		l.Storage.Call("csi.v1.Controller/ControllerExpandVolume", fmt.Sprintf(`{"volume_id":%q,%s}`, v.ID, size))
		l.Node.Call("csi.v1.Node/NodeExpandVolume", fmt.Sprintf(`{"volume_id":%q,%s,"volume_path":"/mnt/%s/target"}`, v.ID, size, v.Name))
	}
	l.repair()
	l.awaitPaths(2 * len(l.Volumes))
	l.cut(networks[1])
	l.awaitPaths(len(l.Volumes))
	for _, protocol := range diskProtocols {
		l.Node.Sh(fmt.Sprintf("timeout 60 dd if=/dev/zero of=/mnt/block-%s/target bs=1M seek=%d count=1 oflag=direct conv=nocreat", protocol, sizeMiB-1))
	}
	l.repair()
	l.awaitPaths(2 * len(l.Volumes))
	l.Identity = l.MountsAndDisks() // iSCSI has replaced the lost sessions
	l.Undisturbed()
}

// bothLinks cuts all paths for longer than any timer of a path.
func (l *links) bothLinks() {
	l.underFio(l.Volumes, func() {
		l.cut(networks...)
		l.awaitPaths(0)
		time.Sleep(3 * maxPause)
		l.repair()
		l.awaitPaths(2 * len(l.Volumes))
		l.Undisturbed()
	})
}

// moveToOtherLinks moves the pool to a host that has started without its second address, as with a pulled cable.
// The volumes must get both paths to it.
func (l *links) moveToOtherLinks() {
	for _, v := range l.Volumes[:len(diskProtocols)] {
		l.Finish(v)
	}
	l.Volumes = l.Volumes[len(diskProtocols):]
	l.Identity = l.MountsAndDisks()
	l.Standby.Boot()
	lab.PrepareHost(l.Standby)
	l.serve(l.Standby, "--reconcile-interval", "20s")
	l.Soon(l.Standby, "bin/tarn directory | grep node-1")
	l.underFio(l.Volumes, func() {
		l.Drain()
		l.TakeOver("")
		l.awaitPaths(len(l.Volumes))
		l.wantPathsMissing(l.Volumes, true)
		addSecondLink(l.Storage, lab.SecondAddress)
		l.awaitPaths(2 * len(l.Volumes))
		l.Undisturbed()
	})
	l.Standby.Kill()
	l.cutInTurn(1)
}

func (l *links) verifyAll() {
	l.Node.Sh("umount -l /mnt/fio")
	l.VerifyAndRemove()
	l.Node.Sh("! dmsetup table | grep : >&2")
	fmt.Printf("links: %d records verified, none lost, no I/O error, no remount\n", l.Records)
}

// unstageWithoutPaths cuts all links. Writes must fail, but only after the whole outage.
func (l *links) unstageWithoutPaths() {
	const outage = 2 * maxPause
	l.RestartNode(lab.DirectNode + linkedNode + " --iscsi-outage " + outage.String())
	idle, busy := l.provideEach("tank", "idle", "block"), l.provideEach("tank", "busy", "ext4")
	all := slices.Concat(idle, busy)
	for _, v := range all {
		l.Node.Sh(lab.Stamp(v, "synced"))
	}
	l.Node.Sh("udevadm settle")
	l.cut(networks...)
	for _, v := range busy {
		l.Node.Start("bash", "-c", lab.Stamp(v, "queued")+" || echo $SECONDS >/run/"+v.Name)
	}
	l.awaitPaths(0)
	for _, v := range idle {
		l.Down(v.Volume)
	}
	for _, v := range busy {
		seconds := l.Number(l.Soon(l.Node, "grep . /run/"+v.Name))
		if l.T.Logf("%s: the write has failed after %.0f s", v.Name, seconds); seconds < outage.Seconds() {
			l.T.Errorf("%s has not waited for %s", v.Name, outage)
		}
		l.Down(v.Volume)
	}
	l.Node.Sh("! { dmsetup table | grep : || find /sys/class/{nvme,iscsi_session} -mindepth 1 | grep .; } >&2")
	l.repair()
	for _, v := range all {
		l.Mount(v)
		l.Node.Sh("[ $(head -n 1 " + v.Path + ") = synced ]")
		l.Down(v.Volume)
		l.Remove(v.Volume)
	}
	l.LeftNothing()
}
