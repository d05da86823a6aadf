//go:build vm

package join

import (
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
)

// switching is a host with a standby, a node and a router, which start with version 0.6.0 and shared certificates.
// The router runs on the node, and its restart with other settings stands in for an upgrade of the chart.
type switching struct{ *lab.ReplicaCluster }

// inRouter starts a command of the installed version with the router's settings.
const inRouter = "TARN_CONFIG=/run/router.yaml tarn "

// withoutList is the example of 0.6.0 for a host with a standby.
const withoutList = `mode: controller
pools: [{name: tank, parent: tank/csi, addresses: ` + lab.HostsOfTank + `}]
directory: {address: "9806", servers: ` + lab.HostsOfTank + `}
replication: {hosts: ` + lab.HostsOfTank + `, standby: {host: ` + lab.SecondAddress + `, interval: 1h}}`

// TestSwitch switches to the list of hosts with 0.6.0 while the node writes. Only then does the package allow the upgrade,
// for which each machine keeps its old lines and certificates.
func TestSwitch(t *testing.T) {
	c := switching{lab.NewReplicaCluster(t)}
	c.AdaptNames("kubectl tarn machines ", inRouter+"machines ", "big/", "vault/", "inCluster: true, ", "")
	c.PlayScenarios(c.setUp,
		lab.NewScenario("Refusal", c.refusal),
		lab.NewScenario("List", func() { c.keepsWorking(func() { c.restartRouter(c.list()) }) }),
		lab.NewScenario("FirstHost", func() { c.keepsWorking(func() { c.join(c.First) }) }),
		lab.NewScenario("OtherMachines", func() { c.keepsWorking(c.joinOthers) }),
		lab.NewScenario("End", func() { c.keepsWorking(c.end) }),
		lab.NewScenario("Upgrade", func() { c.keepsWorking(c.upgrade); c.CallsWork() }),
		lab.NewScenario("Migration", func() { c.Follow(c.First, "migrate", 0); c.HasMoved(); c.Soon(c.Second, "tarn pool sync tank") }),
		lab.NewScenario("Records", c.VerifyFilesystems),
	)
}

func (c switching) setUp() {
	c.Installer = lab.InstallReleasedTarn
	c.InstallWithPools()
	c.First.Sh("zfs create tank/csi; tarn key --create; tarn cert --dir /mnt/setup/certs; tarn key node-1 --output /mnt/setup/node.key; cp /var/lib/tarn/master.key /mnt/setup; sync -f /mnt/setup")
	for _, g := range []*lab.Guest{c.Second, c.First} {
		g.Write(lab.ConfigFile, strings.Replace(withoutList, "tank/csi", c.ZpoolOf(g)+"/csi", 1))
		g.Sh("install -D -m 600 -t /var/lib/tarn /mnt/setup/master.key; cp -r /mnt/setup/certs /var/lib/tarn; modprobe -a iscsi_target_mod target_core_iblock; systemctl enable --now nfs-server tarn")
		g.Sh(`{ echo data:; for file in /mnt/setup/{certs/host/*,master.key}; do echo "  ${file##*/}: $(base64 -w 0 $file)"; done; } | tarn join --router`)
		g.Router = c.Node
	}
	c.Node.Write(lab.ConfigFile, "mode: node", "nodeName: node-1", "portalHints: "+lab.HostsOfTank, "directory: {pools: {tank: "+lab.HostsOfTank+"}}")
	c.Node.Sh(`install -D -m 600 -t /var/lib/tarn /mnt/setup/node.key; cp -r /mnt/setup/certs /var/lib/tarn; modprobe nfs; systemctl start iscsid; systemctl enable --now tarn
mkdir -m 700 /run/router; cp -r /mnt/setup/certs/router /run/router/certs; chown -R 65534 /run/router`)
	c.configureRouter("router: {pools: [{name: tank, hosts: " + lab.HostsOfTank + "}]}")
	c.Node.Sh(lab.StartRouterUnit)
	c.Eventually(c.Node, inRouter+"volumes")
	c.StartWriterProgram()
	for _, kind := range []string{"ext4", "nfs"} {
		c.Volumes = append(c.Volumes, c.Use(c.First, "tank", kind, kind))
	}
	c.Identity = c.MountsAndDisks()
	c.Soon(c.First, "tarn pool sync tank")
}

func (c switching) configureRouter(settings string) {
	c.Node.Write("/run/router.yaml", lab.RouterSettings, "httpAddress: 9815", "directory: {certDir: /run/router/certs}", settings)
}

func (c switching) restartRouter(settings string) {
	c.configureRouter(settings)
	c.Node.Sh("systemctl restart router")
}

func (c switching) list() string {
	values := c.Lines("keep-a-standby", 0)
	return strings.Join(values[slices.Index(values, "hosts:"):], "\n")
}

// keepsWorking runs a step. The writers, the router and the rounds must continue, with the same master key and without a new copy.
func (c switching) keepsWorking(step func()) {
	const lasting = "zfs get -Ho value guid vault/csi/{ext4,nfs}; cksum /var/lib/tarn/master.key"
	before := c.Second.Sh(lasting)
	step()
	c.Soon(c.Node, inRouter+"volumes | grep tank/ext4")
	c.Soon(c.First, "tarn pool sync tank")
	c.Undisturbed()
	if after := c.Second.Sh(lasting); after != before {
		c.T.Errorf("the standby's datasets and key have changed from\n%s\nto\n%s", before, after)
	}
}

func (c switching) refusal() {
	for _, g := range c.Guests() {
		c.RefusesUpgrade(g)
	}
}

func (c switching) upgrade() {
	for _, g := range []*lab.Guest{c.Node, c.Second, c.First} {
		c.UpgradePackage(g)
	}
	c.Node.Sh("systemctl restart router")
}

func (c switching) join(host *lab.Guest) {
	c.Enter(c.Node, inRouter+"machines invite "+host.Name+" | ssh "+host.Name+" tarn join")
}

func (c switching) joinOthers() {
	c.join(c.Second)
	c.InviteNodeToRouter()
}

func (c switching) end() {
	c.RefusesUpgrade(c.First)
	oldNode := c.WithSharedCertificate()
	c.Node.Sh(oldNode)
	c.restartRouter(c.list() + "\nsharedCertificates: false")
	c.Soon(c.Node, inRouter+"machines remove stolen --force --yes")
	c.Refuses(c.Node, oldNode)
}
