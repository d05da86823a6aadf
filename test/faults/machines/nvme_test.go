//go:build vm

package machines

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/harness"
)

// TestRebootWithNVMe restarts a storage host under the writers of TARN_VOLUMES disks.
// Restoring so many exports takes longer than the node's pause between two reconnects.
func TestRebootWithNVMe(t *testing.T) {
	c, volumes := clusterOf(describeTrio(t)), numberFrom(t, "TARN_VOLUMES", "50")
	serve := func() {
		c.storage.write(configFile, "mode: controller", harness.SettingsFor("nvme"), "pools: [{name: tank, parent: tank/csi, addresses: ["+storageAddress+"]}]")
		startDaemon(c.storage)
		waitReady(c.t, c.storage, "")
	}
	comeBack := func() {
		c.storage.boot()
		prepareHost(c.storage)
		c.storage.sh("zpool import -o cachefile=none tank")
		serve()
		c.undisturbed()
	}
	c.playScenarios(func() {
		c.bootAll(c.storage, c.node)
		c.prepareFirstHost()
		c.storage.sh("zpool set multihost=off tank")
		serve()
		c.prepareNode()
		c.olderNodeRefusesNVMe()
		c.startNode(directNode + " --protocols nvme --iscsi-outage " + outage.String())
		for i := range volumes {
			kind := []string{"ext4", "block"}[i%2]
			c.volumes = append(c.volumes, c.provide(c.storage, "tank", fmt.Sprint(kind, "-", i), kind, "nvme"))
		}
		c.identity = c.mountsAndDisks()
		c.startWriters(c.volumes)
		c.undisturbed()
	}, []scenario{
		{"Reboot", func() { c.storage.stop(); comeBack() }},
		{"PowerLoss", func() { c.survivesUnsynced("nvme", func() { c.storage.kill(); comeBack() }) }},
		{"Records", func() {
			for _, v := range c.volumes {
				c.verify(v)
			}
			fmt.Printf("reboot: %d records verified, none lost, no I/O error, no remount\n", c.records)
		}},
	})
}

// olderNodeRefusesNVMe expects the message that docs/nvme.md quotes for version 0.3.0.
func (c *cluster) olderNodeRefusesNVMe() {
	startProgram(c.node, previousTarn, strings.Fields(directNode)...)
	v := c.create("refused", "nvme")
	method, request := v.stage()
	c.node.sh("mkdir -p /mnt/refused/staging")
	c.refuses(c.node, "bin/csi-call "+method+" "+quote(request), `key "protocol" of the publish context has the invalid value "nvme"`)
	c.remove(v)
	stopDaemon(c.node, "TERM")
}
