package check

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// iscsiPorts checks that no other target takes the port of a pool. The kernel cannot listen on one
// address while another target listens on all addresses, which is the default of targetcli.
func (c *Checker) iscsiPorts() Finding {
	const what = "iscsi port"
	for _, p := range c.cfg.Pools {
		for _, portal := range c.host.glob(path.Join(configfsPath, fmt.Sprintf("target/iscsi/*/tpgt_*/np/*:%d", p.ISCSIPort))) {
			address := path.Base(portal)
			address = address[:strings.LastIndex(address, ":")]
			isIPv4 := func(a string) bool { return !strings.Contains(a, ":") }
			if address == "[::0]" || address == "[::]" || address == "0.0.0.0" && slices.ContainsFunc(p.Addresses, isIPv4) {
				target := path.Base(path.Dir(path.Dir(path.Dir(portal))))
				return fail(what, "replace that portal with one for each address, or set another iscsiPort for pool "+p.Name,
					"%s listens on %s, so Tarn cannot use this port", target, path.Base(portal))
			}
		}
		for _, daemon := range []string{"tgtd", "iscsi-scstd"} {
			if p.ISCSIPort == volume.DefaultISCSIPort && len(c.host.processes(daemon)) > 0 {
				return warn(what, "stop it, or set another iscsiPort for pool "+p.Name, "%s runs, and listens on port %d by default", daemon, volume.DefaultISCSIPort)
			}
		}
	}
	return ok(what, "no other target listens on all addresses")
}
