//go:build vm

package lab

import (
	"fmt"
	"time"

	"github.com/tarn-csi/tarn/test/lab/vm"
	"github.com/tarn-csi/tarn/test/poll"
)

// Patience limits a wait for the cluster.
const Patience = 15 * time.Minute

// Eventually repeats a script until it succeeds, and returns its output.
func (c *Cluster) Eventually(g *Guest, script string) string {
	c.T.Helper()
	return c.repeat(poll.Within(Patience).Every(5*time.Second), g, script)
}

// Soon is like Eventually, for an event that takes seconds.
func (c *Cluster) Soon(g *Guest, script string) string {
	c.T.Helper()
	return c.repeat(poll.Within(CallTimeout).Every(2*time.Second), g, script)
}

func (c *Cluster) repeat(poller poll.Poller, g *Guest, script string) (out string) {
	c.T.Helper()
	poller.Retry(c.T, g.Name+": "+script, func() (err error) {
		if out, err = g.Try(script); err == nil || vm.IsGone(err) {
			return poll.Stop(err)
		}
		return fmt.Errorf("%w\n%s", err, out)
	})
	return out
}

// EventuallyRefuses waits until a command fails with a text.
func (c *Cluster) EventuallyRefuses(g *Guest, command, text string) {
	c.T.Helper()
	c.Eventually(g, "if out=$("+command+` 2>&1); then exit 1; fi; tee /dev/stderr <<<"$out" | grep `+Quote(text))
}

// Shows expects a text on the status page and in the metrics of a host.
func (c *Cluster) Shows(g *Guest, page, metric string) {
	c.T.Helper()
	c.Eventually(g, fmt.Sprintf("busybox wget -qO- http://127.0.0.1:9805/ | grep %s && busybox wget -qO- http://127.0.0.1:9805/metrics | grep -Fx %s", Quote(page), Quote(metric)))
}

// AllAreHealthy accepts only the warnings that the guests cause, and the reminder to save the keys for the first time.
func (c *Cluster) AllAreHealthy() {
	for _, g := range c.Guests() {
		c.Eventually(g, `tarn check | tee /run/findings; ! grep -E ^WARN /run/findings | grep -vE '^WARN +(clock|lvm|nfs groups) |softdog|can crash this host|the keys were never saved' >&2`)
	}
}
