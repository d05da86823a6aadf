//go:build vm

package machines

import (
	"fmt"
	"strings"
)

// stamp is a script that overwrites the start of a volume's file, and syncs it.
func stamp(v usedVolume, text string) string {
	return fmt.Sprintf("echo %s | dd of=%s conv=notrunc,fsync status=none", text, v.path)
}

func (c *copies) wantStamp(v usedVolume, want string) {
	c.t.Helper()
	if got := c.node.sh("head -n 1 " + v.path); got != want {
		c.t.Fatalf("%s has %q, want %q", v.name, got, want)
	}
}

// promotion loses the first host while the node's daemon is down, and while multipath maps have queued writes.
func (c *copies) promotion() {
	if c.storage != c.first {
		c.follow(c.second, "the-way-back", 0)
		c.storage, c.standby = c.first, c.second
	}
	if diskProtocol == "iscsi" {
		c.node.sh("dmsetup table | grep queue_if_no_path")
	}
	for _, v := range c.volumes {
		c.node.sh(stamp(v, "copied"))
	}
	c.restart(c.first, strings.Replace(strings.Join(c.released("replication", 2), "\n"), "5m", "1h", 1))
	waitReady(c.t, c.first, "")
	c.follow(c.first, "keep-a-standby", 1)
	c.follow(c.second, "keep-a-standby", 2)
	c.shows(c.second, "s old", `tarn_replication_active{pool="tank"} 0`)
	c.first.sh("{ tarn check || true; } | tee /dev/stderr | grep 'OK .*has a standby'")
	c.refuses(c.second, "tarn pool promote tank --yes", "still serves")
	for _, v := range c.volumes {
		c.node.sh(stamp(v, "diverged"))
	}
	stopDaemon(c.node, "TERM")
	c.first.kill()
	for _, v := range c.volumes {
		c.node.start("bash", "-c", stamp(v, "queued")+"; echo $? >/run/"+v.name+".status")
	}
	c.refuses(c.second, "tarn pool promote tank <<<no", "not promoted")
	c.follow(c.second, "promote-the-standby", 0)
	c.storage, c.standby = c.second, c.first

	c.startNode(c.nodeFlags())
	for _, v := range c.volumes {
		if status := c.eventually(c.node, "grep . /run/"+v.name+".status"); status == "0" {
			c.t.Fatalf("the old mount of %s has accepted a write", v.name)
		}
		if method, request := v.publish(); v.name == "nfs" || v.name == "ext4" {
			c.refuses(c.node, "bin/csi-call "+method+" "+quote(strings.Replace(request, capability, v.capability, 1)), "was promoted")
		}
	}
	// The old host returns, and serves its copy because it cannot reach the new one.
	c.bootAgain(c.first)
	c.first.sh(cutReplication)
	startDaemon(c.first)
	waitReady(c.t, c.first, "")
	c.restartNode(c.nodeFlags())
	for _, v := range c.volumes {
		c.detach(v)
		c.attach(v)
		c.wantStamp(v, "copied")
		c.node.sh(stamp(v, "promoted"))
	}
	c.first.sh("! ss -Htn state established '( sport = 2049 or sport = 3260 or sport = 4420 )' | grep . >&2")
}

// wayBack migrates to the old host, and adopts one of its diverged datasets.
func (c *copies) wayBack() {
	c.first.sh("nft delete table inet cut")
	c.eventually(c.first, exportsNothing)
	c.follow(c.second, "the-way-back", 0)
	c.storage, c.standby = c.first, c.second
	dataset := c.first.sh("tarn pool status | grep -o 'tank/csi/.diverged.nfs.*'")
	c.t.Log(c.first.sh(strings.Replace(strings.Join(c.lines("the-way-back", 1), "\n"), "tank/csi/.diverged.NAME.NUMBER", dataset, 1)))
	rescued := usedVolume{&volume{on: c.first, name: "rescued", id: "tank/rescued"}, capability, "/mnt/rescued/target/log"}
	c.attach(rescued)
	c.wantStamp(rescued, "diverged")
	c.detach(rescued)
	for _, v := range c.volumes {
		c.wantStamp(v, "promoted")
		c.node.sh(stamp(v, "back"))
		c.detach(v)
		c.fsck(v)
	}
	c.node.sh("! dmsetup table | grep multipath >&2")
	c.follow(c.first, "migrate", 2)
}
