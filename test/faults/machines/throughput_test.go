//go:build vm

package machines

import (
	"fmt"
	"time"
)

// throughput compares the first copy of a volume with `zfs send` through ssh, and the final rounds of
// migrations without and with that volume. It subtracts the time of an idle round, and that of an ssh login.
func (c *copies) throughput() {
	const mebibytes = 192
	seconds := func(script string) float64 {
		began := time.Now()
		c.storage.sh(script)
		return time.Since(began).Seconds()
	}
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
	ssh, dataset := "ssh -i /mnt/setup/ssh -o StrictHostKeyChecking=no "+c.addressOf(c.standby), c.zpoolOf(c.storage)+"/csi/large"
	c.storage.sh("tarn pool sync tank; " + ssh + " true")
	idle, login := seconds("tarn pool sync tank"), seconds(ssh+" true")

	c.storage.call("csi.v1.Controller/CreateVolume", `{"name":"large","volume_capabilities":[`+capability+`],"parameters":{"protocol":"nfs"}}`)
	c.storage.sh(fmt.Sprintf("head -c 8M /dev/urandom >/run/noise; for _ in $(seq %d); do cat /run/noise; done >/tank/csi/large/data; zfs snapshot %s@plain", mebibytes/8, dataset))
	plain := seconds(fmt.Sprintf("zfs send -L -c %s@plain | %s /usr/sbin/zfs receive -u %s/plain", dataset, ssh, c.zpoolOf(c.standby)))
	memory := func(g *guest) float64 {
		return c.number(g.sh("awk '/RssAnon/ { print $2 / 1024 }' /proc/$(</run/tarn.pid)/status"))
	}
	round := seconds("tarn pool sync tank")
	sender, receiver := memory(c.storage), memory(c.standby)
	if max(sender, receiver) > mebibytes/2 {
		c.t.Error("the memory grows with the stream")
	}
	c.t.Logf("%d MiB: ssh %.1f s (login %.1f s), round %.1f s (idle %.1f s), relative throughput %.2f; the daemons use %.0f and %.0f MiB",
		mebibytes, plain, login, round, idle, (plain-login)/(round-idle), sender, receiver)
	c.t.Logf("without the data, %s; with it, %s", small, finalRound())
}
