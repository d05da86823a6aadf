//go:build vm

package machines

import "strings"

// installReleasedTarn is like installTarn, for version 0.3.0.
var installReleasedTarn = strings.Replace(installTarn, "build/failover/", "build/failover-0.3.0/", 1)

// joinReleasedRouter is a script that gives a host the Secrets of a router with shared certificates.
const joinReleasedRouter = `{ echo data:; for file in /mnt/setup/{certs/host/*,master.key}; do echo "  ${file##*/}: $(base64 -w 0 $file)"; done; } | tarn join --router`

// sharedPage precedes the sections with the setups that copy their keys and certificates.
const sharedPage = "shared-certificates.md#"

// released is like lines, but reads sharedPage.
func (c *cluster) released(section string, n int) []string {
	c.t.Helper()
	return c.lines(sharedPage+section, n)
}

// setUpReleased sets up a pair from ha.yaml. It gives the node its keys, and starts the workload but not Tarn there.
func (c *cluster) setUpReleased() {
	c.install()
	for _, g := range []*guest{c.node, c.first} {
		g.write("/etc/tarn/ha.yaml", c.describe(c.released("pair-describe-the-hosts", 0)))
	}
	c.follow(c.node, sharedPage+"pair-on-the-witness", 0)
	c.first.sh("echo " + quote(kmsSetting+"\n"+httpSetting) + " >>" + configFile)
	c.first.sh(startKMS + "cp /etc/tarn/kms.keys /mnt/setup; sync -f /mnt/setup")
	c.second.sh("install -m 600 /mnt/setup/kms.keys /etc/tarn; systemctl enable --now tarn-kms")
	c.follow(c.first, sharedPage+"pair-on-the-first-host", 0)
	c.follow(c.second, sharedPage+"pair-on-the-second-host", 0)

	c.first.sh("tarn key node-1 --output /mnt/setup/node.key; mkdir /mnt/setup/certs; cp -r /var/lib/tarn/certs/node /mnt/setup/certs; sync -f /mnt/setup")
	c.node.sh("systemctl start iscsid; modprobe nfs; install -D -m 600 /mnt/setup/node.key /var/lib/tarn/node.key")
	c.startWorkload()
}

// upgradePackage follows the manual, and expects that the daemon then runs the new version.
func (c *cluster) upgradePackage(g *guest) {
	const running = "/proc/$(systemctl show --value -p MainPID tarn)/exe version"
	old := g.sh(running)
	c.follow(g, "upgrade.md#upgrade-a-storage-host", 0)
	if g.sh(running) == old {
		c.t.Fatalf("%s still runs %s", g.name, old)
	}
}

// withSharedCertificate returns a command for the node that succeeds while the hosts accept the nodes' shared certificate.
func (c *cluster) withSharedCertificate() string {
	c.node.write("/run/old.yaml", "mode: node", "stateDir: /run/old", "portalHints: "+hostsOfTank, "directory: {certDir: /mnt/setup/certs/node, servers: "+hostsOfTank+"}")
	return "tarn directory --config /run/old.yaml"
}
