//go:build vm

package move

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
)

// TestMoveOnABareNode moves a pool while a node without shell tools writes to it. The
// second host is off until the first has stopped.
func TestMoveOnABareNode(t *testing.T) {
	m := &moveTest{Workload: lab.Workload{Trio: lab.NewTrio(t)}}
	t.Cleanup(func() {
		if t.Failed() {
			m.diagnose()
		}
	})
	m.BootAll(m.Guests()...)
	m.PrepareFirstHost()
	lab.PrepareHost(m.Standby)
	m.Enlist("bin/tarn", m.Node)
	m.Standby.Kill()
	lab.StartDaemon(m.Storage)
	m.PrepareNode()
	m.Node.Sh("modprobe nfsv4")
	// Make /mnt a shared mount, without leaving a covered mount of /mnt/setup below it.
	m.Node.Sh("mount --mkdir --bind /mnt/setup /run/setup && umount -l /mnt/setup && mount --bind /mnt /mnt && " +
		"mount --bind /run/setup /mnt/setup && mount --make-rshared /mnt")
	m.Node.Sh("install -D -m 600 -t /mnt/.var/lib/tarn /var/lib/tarn/identity-node.json")
	m.Node.Start(strings.Fields("env TARN_BARE_SHARE=/mnt hack/vm/bare-node serve " + lab.FollowingNode)...)
	m.Node.Call("csi.v1.Identity/GetPluginInfo", "{}")
	lab.WaitReady(t, m.Storage, "")
	m.CreateVolumes()
	m.Drain()
	m.Storage.Kill()
	m.bootStandby()
	m.TakeOver("")
	m.Undisturbed()
	m.VerifyAndRemove()
}
