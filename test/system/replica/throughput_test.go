//go:build vm

package replica

import (
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/test/lab"
)

const sampleMiB, samples = 384, 3

// throughput compares the pauses of migrations, and then the first copies of volumes with `zfs send` through ssh.
func (c *migrations) throughput() {
	c.comparePauses()
	c.StandbyHost = c.Standby
	c.Restart(c.Storage)
	lab.WaitReady(c.T, c.Storage, "")
	c.OnEach("/mnt/openssh/openssh", c.First, c.Second)
	c.Standby.Sh("ssh-keygen -q -t ed25519 -N '' -f /mnt/setup/ssh; sync; /usr/sbin/sshd -f /dev/null -h /mnt/setup/ssh -o StrictModes=no -o AuthorizedKeysFile=/mnt/setup/ssh.pub")
	ssh := "ssh -i /mnt/setup/ssh -o StrictHostKeyChecking=no " + c.AddressOf(c.Standby)
	c.Storage.Sh("tarn pool sync tank; " + ssh + " true")

	var ratios []float64
	for i := range samples {
		// An empty volume shows the fixed costs, which would not matter with a realistic amount of data.
		emptyPlain, emptyRound := c.timeCopies(ssh, fmt.Sprint("empty-", i), 0)
		plain, round := c.timeCopies(ssh, fmt.Sprint("large-", i), sampleMiB)
		ratios = append(ratios, (plain-emptyPlain)/(round-emptyRound))
		c.T.Logf("ssh %.1f s (empty %.1f s), round %.1f s (empty %.1f s): the relative throughput is %.2f, or %.2f with the fixed costs",
			plain, emptyPlain, round, emptyRound, ratios[i], plain/round)
	}
	if slices.Sort(ratios); ratios[samples/2] < 0.9 {
		c.T.Errorf("the relative throughputs are %.2f, want a median of at least 0.9", ratios)
	}
	for _, g := range []*lab.Guest{c.Storage, c.Standby} {
		used := c.Number(g.Sh("awk '/RssAnon/ { print $2 / 1024 }' /proc/$(</run/tarn.pid)/status"))
		if c.T.Logf("the daemon on %s uses %.0f MiB", c.AddressOf(g), used); used > sampleMiB/4 {
			c.T.Error("the memory grows with the stream")
		}
	}
}

// timeCopies fills a new volume, and returns the seconds of its copy through ssh and in a round.
func (c *migrations) timeCopies(ssh, name string, mebibytes int) (plain, round float64) {
	seconds := func(script string) float64 {
		began := time.Now()
		c.Storage.Sh(script)
		return time.Since(began).Seconds()
	}
	snapshot := c.ZpoolOf(c.Storage) + "/csi/" + name + "@plain"
	c.fill(name, mebibytes)
	c.Storage.Sh("zfs snapshot " + snapshot)
	plain = seconds(fmt.Sprintf("zfs send -L -c %s | %s /usr/sbin/zfs receive -u %s/%s", snapshot, ssh, c.ZpoolOf(c.Standby), name))
	return plain, seconds("tarn pool sync tank")
}

// fill creates an NFS volume if necessary, and stores data in it that does not compress.
func (c *migrations) fill(name string, mebibytes int) {
	c.Storage.Call("csi.v1.Controller/CreateVolume", `{"name":"`+name+`","volume_capabilities":[`+lab.Capability+`],"parameters":{"protocol":"nfs"}}`)
	c.Storage.Sh(fmt.Sprintf("head -c 8M /dev/urandom >/run/noise; for _ in $(seq %d); do cat /run/noise; done >/tank/csi/%s/data", mebibytes/8, name))
}

// comparePauses migrates the same volumes without and with much data.
func (c *migrations) comparePauses() {
	var took [2]time.Duration
	for i, mebibytes := range []int{0, 768} {
		c.fill("stored", mebibytes)
		for range 2 {
			d, err := time.ParseDuration(c.Storage.Sh(c.Migration() + " 2>&1 | tee /dev/stderr | awk '/final round: sent/ { print $NF }'"))
			if err != nil {
				c.T.Fatal(err)
			}
			took[i] += d
			c.Storage, c.Standby = c.Standby, c.Storage
			lab.WaitReady(c.T, c.Storage, "")
		}
	}
	ratio := took[1].Seconds() / took[0].Seconds()
	if c.T.Logf("two final rounds take %s without the data, and %.2f times as long with it", took[0], ratio); ratio > 1.5 {
		c.T.Error("the pause grows with the data")
	}
}
