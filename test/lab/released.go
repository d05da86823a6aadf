//go:build vm

package lab

import "strings"

// ReleasedTarn is version 0.6.0, whose publications have no numbers. The Makefile builds it.
const ReleasedTarn = "bin/tarn-0.6.0"

// InstallReleasedTarn is like InstallTarn, for version 0.6.0.
var InstallReleasedTarn = strings.Replace(InstallTarn, "build/failover/", "build/failover-0.6.0/", 1)

// HostsOfTank lists the addresses of both hosts, for the settings with which 0.6.0 needs no list of hosts.
const HostsOfTank = "[" + StorageAddress + ", " + SecondAddress + "]"

// RefusesUpgrade expects that the package refuses a machine, which then still runs the released version. dpkg restarts
// that daemon, because it calls the released package's postinst.
func (c *Cluster) RefusesUpgrade(g *Guest) {
	const state = "systemctl is-active tarn; cksum /usr/bin/tarn; dpkg-query -W -f '${Status}' tarn"
	before := g.Sh(state)
	if _, err := g.Try(InstallPackage); err == nil || !strings.Contains(err.Error(), "Switch to the list of hosts") {
		c.T.Fatalf("the upgrade of %s gives %v, want a refusal with the step", g.Name, err)
	}
	if after := g.Sh(state); after != before {
		c.T.Fatalf("the refusal has changed %s from\n%s\nto\n%s", g.Name, before, after)
	}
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

// WithSharedCertificate returns a command for a node with 0.6.0 that succeeds while the hosts accept the nodes' shared certificate.
func (c *Cluster) WithSharedCertificate() string {
	c.Node.Write("/run/old.yaml", "mode: node", "stateDir: /run/old", "portalHints: "+HostsOfTank, "directory: {certDir: /mnt/setup/certs/node, servers: "+HostsOfTank+"}")
	return "tarn directory --config /run/old.yaml"
}
