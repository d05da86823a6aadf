//go:build vm

package paths

import (
	"fmt"
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

// TestRebootWithNVMe restarts a storage host under the writers of TARN_VOLUMES disks.
// Restoring so many exports takes longer than the node's pause between two reconnects.
func TestRebootWithNVMe(t *testing.T) {
	c, volumes := lab.ClusterOf(lab.NewTrio(t)), lab.NumberFrom(t, "TARN_VOLUMES", "50")
	serve := func() {
		c.Storage.Write(lab.ConfigFile, "mode: controller", realdaemon.SettingsFor("nvme"), "pools: [{name: tank, parent: tank/csi, addresses: ["+lab.StorageAddress+"]}]")
		lab.StartDaemon(c.Storage)
		lab.WaitReady(c.T, c.Storage, "")
	}
	comeBack := func() {
		c.Storage.Boot()
		lab.PrepareHost(c.Storage)
		c.Storage.Sh("zpool import -o cachefile=none tank")
		serve()
		c.Undisturbed()
	}
	c.PlayScenarios(func() {
		c.BootAll(c.Storage, c.Node)
		c.PrepareFirstHost()
		c.Storage.Sh("zpool set multihost=off tank")
		serve()
		c.PrepareNode()
		c.StartNode(lab.DirectNode + " --protocols nvme")
		for i := range volumes {
			kind := []string{"ext4", "block"}[i%2]
			c.Volumes = append(c.Volumes, c.Provide(c.Storage, "tank", fmt.Sprint(kind, "-", i), kind, "nvme"))
		}
		c.Identity = c.MountsAndDisks()
		c.StartWriters(c.Volumes)
		c.Undisturbed()
	},
		lab.NewScenario("Reboot", func() { c.Storage.Stop(); comeBack() }),
		lab.NewScenario("PowerLoss", func() { c.SurvivesUnsynced("nvme", func() { c.Storage.Kill(); comeBack() }) }),
		lab.NewScenario("Records", func() {
			for _, v := range c.Volumes {
				c.Verify(v)
			}
			fmt.Printf("reboot: %d records verified, none lost, no I/O error, no remount\n", c.Records)
		}),
	)
}
