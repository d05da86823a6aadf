package config

import (
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// defaultOutage is long enough for the reboot of a server, and for the move of a pool.
const defaultOutage = time.Hour

// NodeISCSIOutage returns how long the disks that this process attaches wait for an
// unreachable storage host. It returns false if the process attaches none.
func (c *Config) NodeISCSIOutage() (time.Duration, bool) {
	outage := c.ISCSIOutage
	if len(c.Directory.Followed()) > 0 {
		outage = max(outage, c.Directory.ISCSIOutage)
	}
	return outage, c.HasNode() && !c.LocalOnly && slices.ContainsFunc(volume.Disk.Protocols(), c.Serves)
}
