package check

import (
	"errors"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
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

// slowReboot is the time that a server with much memory and many drives can need to reboot.
const slowReboot = 10 * time.Minute

// iscsiOutage checks that iSCSI disks survive a reboot of the storage host.
func (c *Checker) iscsiOutage() Finding {
	const what = "iscsi outage"
	outage, _ := c.cfg.NodeISCSIOutage()
	if outage < slowReboot {
		return warn(what, "remove `iscsiOutage` from this node's settings and restart Tarn; that applies to volumes that are staged afterwards",
			"disks fail after %s without the storage host, and many servers need longer to reboot", outage)
	}
	return ok(what, "disks wait %s for the storage host", outage)
}
