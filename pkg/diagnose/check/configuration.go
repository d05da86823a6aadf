package check

import (
	"errors"
	"fmt"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/config"
)

// ConfigurationLine names the finding of Configuration.
const ConfigurationLine = "configuration"

// Configuration returns the finding for the keys whose values differ in the running daemon. The
// arguments are the results of that comparison.
func Configuration(keys []string, err error) Finding {
	switch {
	case errors.Is(err, admin.ErrNotRunning):
		return ok(ConfigurationLine, "not compared, because no daemon of this version runs")
	case err != nil:
		return warn(ConfigurationLine, "run it again with sudo, or read the daemon's log", "cannot be compared with the daemon's: %v", err)
	case len(keys) > 0:
		return warn(ConfigurationLine, "restart the daemon with `systemctl restart tarn` or by deleting its pod, or run this command with the daemon's configuration",
			"the running daemon has other values for %s", strings.Join(keys, ", "))
	}
	return ok(ConfigurationLine, "the running daemon has the same")
}

// iscsiOutage checks that iSCSI disks survive a reboot of the storage host.
func (c *Checker) iscsiOutage() Finding {
	const what = "iscsi outage"
	outage, _ := c.cfg.NodeISCSIOutage()
	if c.cfg.HasShortISCSIOutage() {
		return warn(what, fmt.Sprintf("set `iscsiOutage: %.0fm` on this node and restart Tarn; it applies to volumes that are staged afterwards", config.AdvisedISCSIOutage.Minutes()),
			"disks fail after %s without the storage host, and many servers need longer to reboot", outage)
	}
	return ok(what, "disks wait %s for the storage host", outage)
}
