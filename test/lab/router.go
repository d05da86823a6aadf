//go:build vm

package lab

import (
	"fmt"
	"strings"
)

// These describe a router that runs on a guest instead of in a cluster.
const (
	routerEndpoint  = "unix:///run/router/csi.sock"
	RouterSettings  = "mode: router\nstateDir: /run/router\nrunDir: /run/router\nendpoint: " + routerEndpoint
	StartRouterUnit = "systemd-run --unit router --uid 65534 tarn serve --config /run/router.yaml"
	// InRouter starts a command with the router's settings.
	InRouter    = "TARN_CONFIG=/run/router.yaml bin/tarn "
	HostsOfTank = "[" + StorageAddress + ", " + SecondAddress + "]"
)

// ServeRouter starts a router without privileges for tank and further pools.
func ServeRouter(g *Guest, pools ...string) {
	g.Sh("mkdir /run/router; cp -r /mnt/setup/certs/router /run/router/certs; chown -R 65532 /run/router; install bin/tarn /var/tmp/tarn; echo >/run/router.yaml " + Quote(fmt.Sprintf(`%s
directory: {certDir: /run/router/certs}
router: {pools: [{name: tank, hosts: %s}, %s]}`, RouterSettings, HostsOfTank, strings.Join(pools, ", "))))
	g.Start(strings.Fields("setpriv --reuid 65532 --regid 65532 --clear-groups /var/tmp/tarn serve --config /run/router.yaml --http-address 9815")...)
}

// StartRouter starts a router on the node, and the node's daemon as the chart configures it.
func (c *Cluster) StartRouter(pools ...string) {
	ServeRouter(c.Node, pools...)
	c.Node.Sh("echo >/run/node.yaml " + Quote("directory: {certDir: /mnt/setup/certs/node, pools: {tank: "+HostsOfTank+"}}"))
	c.First.Router, c.Second.Router = c.Node, c.Node
	c.StartNode(c.nodeFlags())
	c.Eventually(c.Node, InRouter+"volumes")
}

func (c *Cluster) nodeFlags() string {
	if c.First.Router != nil {
		return DirectNode + " --config /run/node.yaml"
	}
	return FollowingNode
}
