//go:build vm

package machines

import (
	"slices"
	"strings"
	"testing"
)

// switching is a host with a standby, a node and a router, which start with version 0.3.0 and shared certificates.
// The router runs on the node, and its restart with other settings stands in for an upgrade of the chart.
type switching struct{ *copies }

// TestSwitch upgrades all machines while the node writes, and follows the switch to the list of hosts.
func TestSwitch(t *testing.T) {
	c := switching{describeCopies(t)}
	c.adaptNames("big/", "vault/", "inCluster: true, ", "")
	c.playScenarios(c.setUp, []scenario{
		{"Upgrade", func() { c.keepsWorking(c.upgrade) }},
		{"List", func() { c.keepsWorking(func() { c.restartRouter(c.list()) }) }},
		{"FirstHost", func() { c.keepsWorking(func() { c.join(c.first) }) }},
		{"OtherMachines", func() { c.keepsWorking(c.joinOthers) }},
		{"End", func() { c.keepsWorking(c.end) }},
		{"Migration", func() { c.follow(c.first, "migrate", 0); c.hasMoved(); c.soon(c.second, "tarn pool sync tank") }},
		{"Records", c.verifyFilesystems},
	})
}

func (c switching) setUp() {
	c.installer = installReleasedTarn
	c.installWithPools()
	c.first.sh("zfs create tank/csi; tarn key --create; tarn cert --dir /mnt/setup/certs; tarn key node-1 --output /mnt/setup/node.key; cp /var/lib/tarn/master.key /mnt/setup; sync -f /mnt/setup")
	example := strings.Join(c.released("replication", 1), "\n")
	for _, g := range []*guest{c.second, c.first} {
		g.write(configFile, strings.Replace(example, "tank/csi", c.zpoolOf(g)+"/csi", 1))
		g.sh("install -D -m 600 -t /var/lib/tarn /mnt/setup/master.key; cp -r /mnt/setup/certs /var/lib/tarn; modprobe -a iscsi_target_mod target_core_iblock; systemctl enable --now nfs-server tarn")
		g.sh(joinReleasedRouter)
		g.router = c.node
	}
	c.node.write(configFile, "mode: node", "nodeName: node-1", "portalHints: "+hostsOfTank, "directory: {pools: {tank: "+hostsOfTank+"}}")
	c.node.sh(`install -D -m 600 -t /var/lib/tarn /mnt/setup/node.key; cp -r /mnt/setup/certs /var/lib/tarn; modprobe nfs; systemctl start iscsid; systemctl enable --now tarn
mkdir -m 700 /run/router; cp -r /mnt/setup/certs/router /run/router/certs; chown -R 65534 /run/router`)
	c.configureRouter("router: {pools: [{name: tank, hosts: " + hostsOfTank + "}]}")
	c.node.sh(startRouterUnit)
	c.eventually(c.node, inRouter+"volumes")
	c.startWorkload()
	for _, kind := range []string{"ext4", "nfs"} {
		c.volumes = append(c.volumes, c.use(c.first, "tank", kind, kind))
	}
	c.identity = c.mountsAndDisks()
	c.soon(c.first, "tarn pool sync tank")
}

func (c switching) configureRouter(settings string) {
	c.node.write("/run/router.yaml", routerSettings, "httpAddress: 9815", "directory: {certDir: /run/router/certs}", settings)
}

func (c switching) restartRouter(settings string) {
	c.configureRouter(settings)
	c.node.sh("systemctl restart router")
}

func (c switching) list() string {
	values := c.lines("keep-a-standby", 0)
	return strings.Join(values[slices.Index(values, "hosts:"):], "\n")
}

// keepsWorking runs a step. The writers, the router and the rounds must continue, with the same master key and without a new copy.
func (c switching) keepsWorking(step func()) {
	const lasting = "zfs get -Ho value guid vault/csi/{ext4,nfs}; cksum /var/lib/tarn/master.key"
	before := c.second.sh(lasting)
	step()
	c.soon(c.node, inRouter+"volumes | grep tank/ext4")
	c.soon(c.first, "tarn pool sync tank")
	c.undisturbed()
	if after := c.second.sh(lasting); after != before {
		c.t.Errorf("the standby's datasets and key have changed from\n%s\nto\n%s", before, after)
	}
}

func (c switching) upgrade() {
	for _, g := range []*guest{c.second, c.first, c.node} {
		c.upgradePackage(g)
	}
	c.node.sh("systemctl restart router")
}

func (c switching) join(host *guest) {
	c.enter(c.node, strings.ReplaceAll(c.released("join-the-hosts", 0)[0], c.second.name, host.name))
}

func (c switching) joinOthers() {
	c.join(c.second)
	c.inviteNodeToRouter()
}

func (c switching) end() {
	oldNode := c.withSharedCertificate()
	c.node.sh(oldNode)
	c.restartRouter(c.list() + "\nsharedCertificates: false")
	c.soon(c.node, inRouter+"machines remove stolen --force --yes")
	c.refuses(c.node, oldNode)
	c.onEach("rm -rf /var/lib/tarn/certs /run/router/certs; systemctl restart tarn", c.guests()...)
	c.callsWork()
}
