//go:build vm

package machines

import (
	"strings"
	"testing"
)

// TestMoveOnABareNode moves a pool while a node without shell tools writes to it. The
// second host boots after the first has stopped, so the test needs only two machines at a time.
func TestMoveOnABareNode(t *testing.T) {
	m := &moveTest{trio: describeTrio(t)}
	t.Cleanup(func() {
		if t.Failed() {
			m.diagnose()
		}
	})
	m.bootAll(m.storage, m.node)
	m.prepareFirstHost()
	startDaemon(m.storage)
	m.prepareNode()
	m.node.sh("modprobe nfsv4")
	// Make /mnt a shared mount, without leaving a covered mount of /mnt/setup below it.
	m.node.sh("mount --mkdir --bind /mnt/setup /run/setup && umount -l /mnt/setup && mount --bind /mnt /mnt && " +
		"mount --bind /run/setup /mnt/setup && mount --make-rshared /mnt")
	m.node.start(strings.Fields("env TARN_BARE_SHARE=/mnt hack/vm/bare-node serve " + followingNode)...)
	m.node.call("csi.v1.Identity/GetPluginInfo", "{}")
	waitReady(t, m.storage, "")
	m.createVolumes()
	m.drain()
	m.storage.kill()
	m.bootStandby()
	m.takeOver("")
	m.undisturbed()
	m.verifyAndRemove()
}
