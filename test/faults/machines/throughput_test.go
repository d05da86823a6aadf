//go:build vm

package machines

import (
	"fmt"
	"slices"
	"time"
)

const sampleMiB, samples = 384, 3

// throughput compares the first copies of volumes with `zfs send` through ssh, and the final rounds of
// migrations without and with those volumes.
func (c *copies) throughput() {
	finalRound := func() string {
		out := c.storage.sh(c.migration() + " 2>&1 | tee /dev/stderr | grep 'final round'")
		c.storage, c.standby = c.standby, c.storage
		return out
	}
	small := finalRound()
	c.restart(c.storage, "replication: {standby: {interval: 1h, host: "+c.addressOf(c.standby)+"}}")
	waitReady(c.t, c.storage, "")
	c.onEach("/mnt/openssh/openssh", c.first, c.second)
	c.standby.sh("ssh-keygen -q -t ed25519 -N '' -f /mnt/setup/ssh; sync; /usr/sbin/sshd -f /dev/null -h /mnt/setup/ssh -o StrictModes=no -o AuthorizedKeysFile=/mnt/setup/ssh.pub")
	ssh := "ssh -i /mnt/setup/ssh -o StrictHostKeyChecking=no " + c.addressOf(c.standby)
	c.storage.sh("tarn pool sync tank; " + ssh + " true")

	var ratios []float64
	for i := range samples {
		// An empty volume shows the fixed costs, which would not matter with a realistic amount of data.
		emptyPlain, emptyRound := c.copyBothWays(ssh, fmt.Sprint("empty-", i), 0)
		plain, round := c.copyBothWays(ssh, fmt.Sprint("large-", i), sampleMiB)
		ratios = append(ratios, (plain-emptyPlain)/(round-emptyRound))
		c.t.Logf("ssh %.1f s (empty %.1f s), round %.1f s (empty %.1f s): the relative throughput is %.2f, or %.2f with the fixed costs",
			plain, emptyPlain, round, emptyRound, ratios[i], plain/round)
	}
	if slices.Sort(ratios); ratios[samples/2] < 0.9 {
		c.t.Errorf("the relative throughputs are %.2f, want a median of at least 0.9", ratios)
	}
	for _, g := range []*guest{c.storage, c.standby} {
		used := c.number(g.sh("awk '/RssAnon/ { print $2 / 1024 }' /proc/$(</run/tarn.pid)/status"))
		if c.t.Logf("the daemon on %s uses %.0f MiB", c.addressOf(g), used); used > sampleMiB/4 {
			c.t.Error("the memory grows with the stream")
		}
	}
	c.t.Logf("without the data, %s; with it, %s", small, finalRound())
}

// copyBothWays fills a new volume, and returns the seconds of its copy through ssh and in a round.
func (c *copies) copyBothWays(ssh, name string, mebibytes int) (plain, round float64) {
	seconds := func(script string) float64 {
		began := time.Now()
		c.storage.sh(script)
		return time.Since(began).Seconds()
	}
	snapshot := c.zpoolOf(c.storage) + "/csi/" + name + "@plain"
	c.storage.call("csi.v1.Controller/CreateVolume", `{"name":"`+name+`","volume_capabilities":[`+capability+`],"parameters":{"protocol":"nfs"}}`)
	c.storage.sh(fmt.Sprintf("head -c 8M /dev/urandom >/run/noise; for _ in $(seq %d); do cat /run/noise; done >/tank/csi/%s/data; zfs snapshot %s", mebibytes/8, name, snapshot))
	plain = seconds(fmt.Sprintf("zfs send -L -c %s | %s /usr/sbin/zfs receive -u %s/%s", snapshot, ssh, c.zpoolOf(c.standby), name))
	return plain, seconds("tarn pool sync tank")
}
