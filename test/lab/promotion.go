//go:build vm

package lab

import (
	"strings"
)

// WantStamp expects that a volume starts with the text of a Stamp.
func (c *ReplicaCluster) WantStamp(v UsedVolume, want string) {
	c.T.Helper()
	if got := c.Node.Sh("head -n 1 " + v.Path); got != want {
		c.T.Fatalf("%s has %q, want %q", v.Name, got, want)
	}
}

// Promotion loses the first host while the node's daemon is down, and while multipath maps have queued writes.
func (c *ReplicaCluster) Promotion() {
	if c.Storage != c.First {
		c.Follow(c.Second, "the-way-back", 0)
		c.Storage, c.Standby = c.First, c.Second
	}
	if DiskProtocol == "iscsi" {
		c.Node.Sh("dmsetup table | grep queue_if_no_path")
	}
	for _, v := range c.Volumes {
		c.Node.Sh(Stamp(v, "copied"))
	}
	c.StandbyHost = c.Second
	c.Restart(c.First)
	WaitReady(c.T, c.First, "")
	c.Follow(c.First, "keep-a-standby", 1)
	c.Follow(c.Second, "keep-a-standby", 2)
	c.Shows(c.Second, "s old", `tarn_replication_active{pool="tank"} 0`)
	c.First.Sh("{ tarn check || true; } | tee /dev/stderr | grep 'OK .*has a standby'")
	c.Refuses(c.Second, "tarn pool promote tank --yes", "still serves")
	for _, v := range c.Volumes {
		c.Node.Sh(Stamp(v, "diverged"))
	}
	StopDaemon(c.Node, "TERM")
	c.First.Kill()
	for _, v := range c.Volumes {
		c.Node.Start("bash", "-c", Stamp(v, "queued")+"; echo $? >/run/"+v.Name+".status")
	}
	c.Refuses(c.Second, "tarn pool promote tank <<<no", "not promoted")
	c.Follow(c.Second, "promote-the-standby", 0)
	c.Storage, c.Standby = c.Second, c.First

	c.StartNode(FollowingNode)
	for _, v := range c.Volumes {
		if status := c.Eventually(c.Node, "grep . /run/"+v.Name+".status"); status == "0" {
			c.T.Fatalf("the old mount of %s has accepted a write", v.Name)
		}
		if method, request := v.publish(); v.Name == "nfs" || v.Name == "ext4" {
			c.Refuses(c.Node, "bin/csi-call "+method+" "+Quote(strings.Replace(request, Capability, v.Capability, 1)), "was promoted")
		}
	}
	// The old host returns, and serves its copy because it cannot reach the new one.
	c.BootAgain(c.First)
	c.First.Sh(CutReplication)
	StartDaemon(c.First)
	WaitReady(c.T, c.First, "")
	c.RestartNode(FollowingNode)
	for _, v := range c.Volumes {
		c.Detach(v)
		c.Attach(v)
		c.WantStamp(v, "copied")
		c.Node.Sh(Stamp(v, "promoted"))
	}
	c.First.Sh("! ss -Htn state established '( sport = 2049 or sport = 3260 or sport = 4420 )' | grep . >&2")
}

// WayBack migrates to the old host, and adopts one of its diverged datasets.
func (c *ReplicaCluster) WayBack() {
	c.First.Sh("nft delete table inet cut")
	c.Eventually(c.First, exportsNothing)
	c.Follow(c.Second, "the-way-back", 0)
	c.Storage, c.Standby = c.First, c.Second
	dataset := c.First.Sh("tarn pool status | grep -o 'tank/csi/.diverged.nfs.*'")
	c.T.Log(c.First.Sh(strings.Replace(strings.Join(c.Lines("the-way-back", 1), "\n"), "tank/csi/.diverged.NAME.NUMBER", dataset, 1)))
	rescued := UsedVolume{&Volume{On: c.First, Name: "rescued", ID: "tank/rescued"}, Capability, "/mnt/rescued/target/log"}
	c.Attach(rescued)
	c.WantStamp(rescued, "diverged")
	c.Detach(rescued)
	for _, v := range c.Volumes {
		c.WantStamp(v, "promoted")
		c.Node.Sh(Stamp(v, "back"))
		c.Detach(v)
		c.fsck(v)
	}
	c.Node.Sh("! dmsetup table | grep multipath >&2")
	c.Follow(c.First, "migrate", 1)
}
