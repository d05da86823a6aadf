//go:build vm

package lab

import "strings"

// ReleasedTarn is version 0.6.0, whose publications have no numbers. The Makefile builds it.
const ReleasedTarn = "bin/tarn-0.6.0"

// InstallReleasedTarn is like InstallTarn, for version 0.6.0.
var InstallReleasedTarn = strings.Replace(InstallTarn, "build/failover/", "build/failover-0.6.0/", 1)

// JoinReleasedRouter is a script that gives a host the Secrets of a router with shared certificates.
const JoinReleasedRouter = `{ echo data:; for file in /mnt/setup/{certs/host/*,master.key}; do echo "  ${file##*/}: $(base64 -w 0 $file)"; done; } | tarn join --router`

// sharedPage precedes the sections with the setups that copy their keys and certificates.
const sharedPage = "shared-certificates.md#"

// SharedPageLines is like Lines, but reads sharedPage.
func (c *Cluster) SharedPageLines(section string, n int) []string {
	c.T.Helper()
	return c.Lines(sharedPage+section, n)
}

// UpgradePackage follows the manual, and expects that the daemon then runs the new version.
func (c *Cluster) UpgradePackage(g *Guest) {
	const running = "/proc/$(systemctl show --value -p MainPID tarn)/exe version"
	old := g.Sh(running)
	c.Follow(g, "upgrade.md#upgrade-a-storage-host", 0)
	if g.Sh(running) == old {
		c.T.Fatalf("%s still runs %s", g.Name, old)
	}
}

// WithSharedCertificate returns a command for the node that succeeds while the hosts accept the nodes' shared certificate.
func (c *Cluster) WithSharedCertificate() string {
	c.Node.Write("/run/old.yaml", "mode: node", "stateDir: /run/old", "portalHints: "+HostsOfTank, "directory: {certDir: /mnt/setup/certs/node, servers: "+HostsOfTank+"}")
	return "tarn directory --config /run/old.yaml"
}
