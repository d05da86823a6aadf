package check

import (
	"fmt"
	"os"
	"regexp"
	"slices"

	"github.com/tarn-csi/tarn/pkg/datapath/attach/iscsi"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// selinux checks that the policy lets iscsid connect to the ports that this node uses. It reads
// the local changes of semanage(8), so it misses a port that a policy module allows.
func (c *Checker) selinux() Finding {
	const what = "selinux"
	if !iscsi.IsSELinuxEnforcing(os.DirFS(c.host.root)) {
		return ok(what, "is not enforcing")
	}
	var ports []uint16
	if len(c.cfg.Directory.Followed()) > 0 {
		ports = append(ports, c.cfg.Directory.RedirectPort)
	}
	for _, p := range c.cfg.Pools {
		ports = append(ports, p.ISCSIPort)
	}
	stores := slices.Concat(c.host.glob("var/lib/selinux/*/active/ports.local"), c.host.glob("etc/selinux/*/active/ports.local"))
	for _, port := range ports {
		label := regexp.MustCompile(fmt.Sprintf(`(?m)^portcon\s+tcp\s+%d\s+\S+:iscsi_port_t\b`, port))
		if port != volume.DefaultISCSIPort && !slices.ContainsFunc(stores, func(name string) bool {
			text, err := c.host.read(name)
			return err == nil && label.MatchString(text)
		}) {
			return warn(what, iscsi.SELinuxRemedy(port), "is enforcing, and the default policy forbids iscsid to connect to port %d", port)
		}
	}
	return ok(what, "is enforcing, and iscsid may connect to its ports")
}
