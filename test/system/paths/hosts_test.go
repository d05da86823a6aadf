//go:build vm

package paths

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

// This file tests disks with two paths while their pool changes hosts.

// TestMultipathInAMigration migrates a pool to a host with other addresses, and back while one link is down.
func TestMultipathInAMigration(t *testing.T) {
	c := lab.NewReplicaCluster(t)
	l := &links{&c.Cluster}
	c.PlayScenarios(func() {
		c.PrepareHosts("bin/tarn")
		for _, g := range c.Guests() {
			addSecondLink(g, c.AddressOf(g))
		}
		for _, g := range []*lab.Guest{c.First, c.Second} {
			l.enableMultipath(g, "addresses: ["+c.AddressOf(g)+"]", g)
			lab.StartDaemon(g)
		}
		c.PrepareNode()
		c.Node.Sh("hack/vm/services start multipath")
		c.StartNode(lab.FollowingNode + linkedNode)
		l.useDisks()
	},
		lab.NewScenario("There", func() {
			c.Migrate()
			l.survivesOnEachLink()
		}),
		lab.NewScenario("BackOnOneLink", func() {
			cutOn(c.Standby, networks[1])
			c.Migrate()
			l.awaitPaths(len(l.Volumes))
			l.wantPathsMissing(l.Volumes, true)
			l.repair()
			l.survivesOnEachLink()
		}),
		lab.NewScenario("Records", c.VerifyAndRemove),
	)
}

// TestMultipathInAFailover turns NVMe and multipath on in a running pair with DRBD. It never cuts the first link,
// because Pacemaker would fence the host.
func TestMultipathInAFailover(t *testing.T) {
	c := lab.NewFailoverCluster(t, lab.DisksPerHost)
	l := &links{&c.Cluster}
	c.PlayScenarios(func() {
		c.SetUpOrReuse()
		for _, g := range c.Guests() {
			addSecondLink(g, c.AddressOf(g))
			g.Write("/etc/udev/rules.d/90-second-link.rules",
				`ACTION=="add", SUBSYSTEM=="net", KERNEL=="e*", RUN+="/sbin/ip address add `+onSecondLink(c.AddressOf(g))+`/24 dev $name"`)
		}
		c.OnEach("sync --file-system /etc", c.Guests()...)
		c.First.Sh("sed -i 's/{name: tank}/{name: tank, PATHS}/' " + lab.ConfigFile)
		l.enableMultipath(c.First, "PATHS", c.First, c.Second)
		c.First.Sh("systemctl restart tarn")
		c.Eventually(c.Second, "grep multipath /var/lib/tarn/shared.yaml")
		c.Settle(c.First)
		c.Node.Sh("systemctl unmask multipathd.service multipathd.socket; systemctl start multipathd")
		c.InviteNode(c.First)
		l.useDisks()
	},
		lab.NewScenario("PlannedMove", func() {
			c.Move()
			l.survivesWithout(networks[1])
		}),
		lab.NewScenario("PowerLoss", func() {
			c.Storage.Kill()
			c.TakesOver()
			l.survivesWithout(networks[1])
			c.Rejoin(c.Standby)
		}),
		lab.NewScenario("Records", c.VerifyRecords),
	)
}

// enableMultipath turns NVMe on in the configuration of g, and replaces one occurrence of old with the paths of each host.
func (l *links) enableMultipath(g *lab.Guest, old string, hosts ...*lab.Guest) {
	settings := g.Sh("cat " + lab.ConfigFile)
	for _, host := range hosts {
		address := l.AddressOf(host)
		settings = strings.Replace(settings, old, "multipath: true, addresses: ["+address+", "+onSecondLink(address)+"]", 1)
	}
	g.Write(lab.ConfigFile, realdaemon.SettingsFor("nvme"), settings)
}

// useDisks starts a writer on ext4 for each protocol.
func (l *links) useDisks() {
	lab.WaitReady(l.T, l.Storage, "")
	l.LosesPaths = true
	l.Volumes = l.provideEach("tank", "ext4", "ext4")
	l.StartWriters(l.Volumes)
	l.awaitPaths(2 * len(l.Volumes))
	l.Identity = l.MountsAndDisks()
}

// survivesWithout expects two paths to the active host, and that the writers continue on one of them.
func (l *links) survivesWithout(network string) {
	l.T.Helper()
	l.awaitPaths(2 * len(l.Volumes))
	l.cut(network)
	l.awaitPaths(len(l.Volumes))
	l.Undisturbed()
	l.repair()
	l.awaitPaths(2 * len(l.Volumes))
}

func (l *links) survivesOnEachLink() {
	for _, network := range networks {
		l.survivesWithout(network)
	}
}
