//go:build vm

package machines

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/docs/markdown"
)

// TestFailoverWithUpgrade sets a cluster up with Tarn 0.3.0, and follows the page on upgrades while a node
// writes. The standby's copy is damaged before, as a power loss could do in that version.
func TestFailoverWithUpgrade(t *testing.T) {
	c := describeCluster(t, disksPerHost)
	c.installer = strings.Replace(installTarn, "build/failover/", "build/failover-0.3.0/", 1)
	text, err := os.ReadFile(filepath.Join(c.node.root, "docs/upgrade.md"))
	if err != nil {
		t.Fatal(err)
	}
	follow := func(g *guest, section string, n int) {
		page := c.page
		c.page = markdown.Parse(string(text))
		c.follow(g, section, n)
		c.page = page
	}
	c.play(func() { c.install(c.lines("set-up", 0)); c.setUp() }, []scenario{
		{"Packages", func() {
			active := c.storage
			c.damageStandby()
			c.holdingLock(func() {
				follow(c.standby, "turn-off-the-caches-and-verify", 0)
				c.standby.sh("tarn ha status 2>&1 | grep 'warning.*cannot report'")
				follow(active, "turn-off-the-caches-and-verify", 0)
				follow(active, "turn-off-the-caches-and-verify", 1)
			})
			c.onEach("[ $(cat /sys/block/vd[ab]/cache_type | grep -c through) = 2 ]; drbdsetup show tank | grep 'max-buffers.*32768'", c.first, c.second)
			if c.storage != active {
				c.t.Fatal("the pool has moved before its verification")
			}
			c.readBothCopies()
		}},
		{"Joined", func() { c.unitStops("stop pacemaker") }},
		{"Split", func() {
			c.refuses(c.storage, "tarn ha setup --split-disks --yes", "cannot split")
			c.holdingLock(func() {
				follow(c.first, "split-the-disks", 0)
				follow(c.first, "split-the-disks", 1)
				follow(c.second, "split-the-disks", 1)
				follow(c.first, "split-the-disks", 2)
			})
			c.onEach("drbdsetup status tank-1; tarn check", c.first, c.second)
		}},
		{"Records", c.verifyRecords},
	})
}
