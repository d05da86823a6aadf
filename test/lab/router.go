//go:build vm

package lab

import (
	"strings"
)

// These describe a router that runs on a guest instead of in a cluster.
const (
	routerEndpoint  = "unix:///run/router/csi.sock"
	RouterSettings  = "mode: router\nstateDir: /run/router\nrunDir: /run/router\nendpoint: " + routerEndpoint
	StartRouterUnit = "systemd-run --unit router --uid 65534 tarn serve --config /run/router.yaml"
	// InRouter starts a command with the router's settings.
	InRouter = "TARN_CONFIG=/run/router.yaml bin/tarn "
)

// ServeRouter joins a router by a token from the holder of the CA, and starts it without privileges.
func (c *Cluster) ServeRouter(on, holder *Guest) {
	token := c.Soon(holder, "bin/tarn machines invite router --role router --at "+c.AddressOf(on)+":9812")
	on.Write("/run/router.yaml", RouterSettings)
	on.Sh("bin/tarn join --start=false --config /run/router.yaml " + token + "; chown -R 65532 /run/router /run/router.yaml; install bin/tarn /var/tmp/tarn")
	on.Start(strings.Fields("setpriv --reuid 65532 --regid 65532 --clear-groups /var/tmp/tarn serve --config /run/router.yaml --http-address 9815")...)
	c.Eventually(on, InRouter+"volumes")
}
