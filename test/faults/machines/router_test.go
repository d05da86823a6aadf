//go:build vm

package machines

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

const (
	routerEndpoint  = "unix:///run/router/csi.sock"
	routerSettings  = "mode: router\nstateDir: /run/router\nrunDir: /run/router\nendpoint: " + routerEndpoint
	startRouterUnit = "systemd-run --unit router --uid 65534 tarn serve --config /run/router.yaml"
	// inRouter starts a command with the router's settings.
	inRouter    = "TARN_CONFIG=/run/router.yaml bin/tarn "
	hostsOfTank = "[" + storageAddress + ", " + secondAddress + "]"
)

// TestRouterWithTwoHosts sends all controller calls through a router on the node. The pool tank migrates between
// the hosts, and the pool second stays on the second host.
func TestRouterWithTwoHosts(t *testing.T) {
	c := describeCopies(t)
	c.isRouted = true
	c.playScenarios(func() {
		c.prepareHosts()
		c.second.sh("zfs create vault/second")
		startDaemon(c.first)
		startDaemon(c.second)
		c.prepareNode()
		c.startRouter("{name: second, hosts: [" + secondAddress + "]}")
	}, []scenario{
		{"Sanity", c.sanity},
		{"Trash", c.trash},
		{"MigrationAndPromotion", func() {
			c.startMultipath()
			c.useCopiedVolumes()
			c.thereAndBack(1)
			c.verifyFilesystems()
			c.promotion()
			c.wayBack()
		}},
	})
}

// TestRouterWithAPair migrates a pool from a single host to a failover pair, and then puts the pair behind a router.
// The single host is the node, which saves a fourth machine.
func TestRouterWithAPair(t *testing.T) {
	c := describeCluster(t, disksPerHost)
	c.node.flags = append(c.node.flags, "--disk", c.diskFile(c.node, 0)+":2G")
	c.writeRoot(c.node, "corosync.service pacemaker.service drbd.service")
	c.playScenarios(func() {
		c.setUpReleased()
		c.migrateFromNode()
		c.joinRouter()
	}, []scenario{
		{"PowerLoss", func() { c.powerLoss() }},
		{"PlannedMove", func() { c.plannedMove(); c.callsWork() }},
		{"Records", c.verifyRecords},
		{"Problems", c.routerShowsTheWitness},
	})
}

// TestRouterWithTokens follows the page's steps for a pair in Kubernetes. A router on the node stands in for the chart.
func TestRouterWithTokens(t *testing.T) {
	c := describeCluster(t, disksPerHost)
	c.playScenarios(func() {
		c.install()
		for _, line := range c.lines("set-up", 2) {
			if strings.HasPrefix(line, "helm ") {
				c.node.write("/run/router.yaml", routerSettings, "httpAddress: 9815", c.list())
				line = "install -d -m 700 -o 65534 /run/router; " + startRouterUnit
			}
			c.enter(c.node, line)
		}
		c.settle(c.first)
		c.inviteNodeToRouter()
		c.first.router, c.second.router = c.node, c.node
		c.startWorkload()
		c.createVolumes()
	}, []scenario{
		{"PowerLoss", c.powerLossWithoutCA},
		{"Records", c.verifyRecords},
	})
}

func (c *cluster) inviteNodeToRouter() {
	c.enter(c.node, "TARN_CONFIG=/run/router.yaml "+c.lines("machines.md#invite-a-node", 0)[0])
}

func (c *cluster) powerLossWithoutCA() {
	c.onEach("test ! -e /var/lib/tarn/authority.json", c.first, c.second)
	c.node.sh("systemctl kill --signal STOP router")
	c.holdingLock(func() {
		c.storage.kill()
		c.takesOver()
	})
	c.rejoin(c.standby)
	c.node.sh("systemctl kill --signal CONT router")
	c.callsWork()
}

// routerShowsTheWitness also checks that neither host of a healthy pair has a problem.
func (c *cluster) routerShowsTheWitness() {
	const get = "busybox wget -qO- http://127.0.0.1:9815/"
	c.node.sh("systemctl stop corosync-qnetd")
	c.eventually(c.node, get+`metrics | grep -c 'tarn_problems{reason="WitnessLost"' | grep -x 2`)
	c.storage.sh("{ tarn ha status --json || true; } | grep WitnessLost")
	c.node.sh("systemctl start corosync-qnetd")
	c.eventually(c.node, get+` | grep 'class="badge' | tee /dev/stderr | grep '>healthy<'`)
}

// migrateFromNode starts the writers on a pool of the node, and migrates that pool to the pair.
func (c *cluster) migrateFromNode() {
	const all = "[" + storageAddress + ", " + secondAddress + ", " + nodeAddress + "]"
	const replication = "replication: {hosts: " + all + "}"
	c.onEach("echo "+quote(replication)+" >>/etc/tarn/tarn.yaml; systemctl restart tarn", c.first, c.second)
	c.first.sh("cp -r /var/lib/tarn/certs/{host,router} /mnt/setup/certs; cp /var/lib/tarn/master.key /mnt/setup; sync")
	c.node.sh(`install -m 600 /mnt/setup/master.key /var/lib/tarn; install -m 600 /mnt/setup/kms.keys /etc/tarn
modprobe -a zfs iscsi_target_mod target_core_iblock; systemctl start tarn-kms nfs-server
zpool create -m /old tank /dev/disk/by-id/virtio-disk0; zfs create tank/csi
echo >/run/single.yaml ` + quote(replication+`
nodeName: node-1
kms: [{name: local, endpoint: /run/tarn/kms.sock, timeout: 30s}]
directory: {address: "9806", servers: `+all+`, certDir: /mnt/setup/certs/host}
pools: [{name: tank, parent: tank/csi, addresses: [`+nodeAddress+`]}]`))
	c.startNode("--config /run/single.yaml --directory-server " + nodeAddress)
	waitReady(c.t, c.node, "")
	for _, kind := range []string{"ext4", "nfs"} {
		c.volumes = append(c.volumes, c.use(c.node, "tank", kind, kind))
	}
	c.identity = c.mountsAndDisks()
	c.restartNode("--config /run/single.yaml")
	waitReady(c.t, c.node, "")
	c.settle(c.first)
	c.t.Log(c.node.sh("tarn pool migrate tank --config /run/single.yaml --to " + c.addressOf(c.storage) + " 2>&1 | tee /dev/stderr"))
	c.undisturbed()
	stopDaemon(c.node, "TERM")
	c.node.sh("zpool destroy tank")
	c.storage.sh("tarn pool forget tank")
}

func (c *cluster) joinRouter() {
	for _, g := range []*guest{c.storage, c.standby} {
		c.t.Log(g.sh(joinReleasedRouter))
	}
	c.startRouter()
	c.volumes = append(c.volumes, c.use(c.storage, "tank", "encrypted", "encrypted"))
	c.identity = c.mountsAndDisks()
	c.settle(c.first)
}

// serveRouter starts a router without privileges for tank and further pools.
func serveRouter(g *guest, pools ...string) {
	g.sh("mkdir /run/router; cp -r /mnt/setup/certs/router /run/router/certs; chown -R 65532 /run/router; install bin/tarn /var/tmp/tarn; echo >/run/router.yaml " + quote(fmt.Sprintf(`%s
directory: {certDir: /run/router/certs}
router: {pools: [{name: tank, hosts: %s}, %s]}`, routerSettings, hostsOfTank, strings.Join(pools, ", "))))
	g.start(strings.Fields("setpriv --reuid 65532 --regid 65532 --clear-groups /var/tmp/tarn serve --config /run/router.yaml --http-address 9815")...)
}

// startRouter starts a router on the node, and the node's daemon as the chart configures it.
func (c *cluster) startRouter(pools ...string) {
	serveRouter(c.node, pools...)
	c.node.sh("echo >/run/node.yaml " + quote("directory: {certDir: /mnt/setup/certs/node, pools: {tank: "+hostsOfTank+"}}"))
	c.first.router, c.second.router = c.node, c.node
	c.startNode(c.nodeFlags())
	c.eventually(c.node, inRouter+"volumes")
}

func (c *cluster) nodeFlags() string {
	if c.first.router != nil {
		return directNode + " --config /run/node.yaml"
	}
	return followingNode
}

// sanity runs the program in ./sanity, which takes longer than commandTimeout.
func (c *copies) sanity() {
	suites := c.node.machine().Command(c.t.Context(), "bin/sanity.test", "-test.v", "-test.timeout=2h")
	suites.Stdout, suites.Stderr = os.Stdout, os.Stderr
	if err := suites.Run(); err != nil {
		c.t.Fatal(err)
	}
	// The suites remove some disks while udev still probes them. Later scenarios must not count those read errors.
	c.node.sh("dmesg --clear")
	c.onEach("! zfs list -H -o name -t all | grep -E '/(csi|second)/[^.]' >&2", c.first, c.second)
}

// trash deletes a volume through the router, and restores it on its host.
func (c *copies) trash() {
	v := usedVolume{&volume{on: c.second, name: "kept", id: "second/kept"}, capability, "/mnt/kept/target/log"}
	c.second.call("csi.v1.Controller/CreateVolume", `{"name":"kept","volume_capabilities":[`+capability+`],"parameters":{"pool":"second","protocol":"nfs","keepDeleted":"1d"}}`)
	c.attach(v)
	c.node.sh(stamp(v, "kept"))
	c.down(v.volume)
	c.remove(v.volume)
	c.refuses(c.node, inRouter+"volumes | grep kept")
	c.second.sh("tarn trash restore second/kept")
	c.node.sh(inRouter + "volumes | grep second/kept")
	c.attach(v)
	c.wantStamp(v, "kept")
	c.detach(v)
}
