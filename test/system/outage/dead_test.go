//go:build vm

package outage

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/lab"
)

// healthy is the endpoint of a second controller. It runs on the node's machine and is
// independent of the storage host that fails.
const healthy = "unix:///run/healthy/csi.sock"

// healthyUp sets up the node's machine as a second storage host.
const healthyUp = `
hack/vm/services start zfs
zpool create -o cachefile=none -O mountpoint=/well well /dev/vda
zfs create well/csi
hack/vm/services start nfs lio
mkdir -p /run/healthy
`

func (p *pair) healthyServer() {
	p.T.Helper()
	p.Node.Sh(healthyUp)
	// A node has only one key, so both storage hosts need the same master key.
	p.Node.Sh("umask 077; echo " + lab.Quote(p.Storage.Sh("cat /var/lib/tarn/master.key")) + " >/var/lib/tarn/master.key")
	p.Node.Start("bin/tarn", "serve", "--mode", "controller", "--endpoint", healthy, "--pool", "well=well/csi", "--address", lab.NodeAddress)
	lab.WaitReady(p.T, p.Node, healthy)
}

// While a server is unreachable for minutes, calls for its volumes end at their deadline and
// calls for another server stay fast. Afterwards everything recovers without leaks.
func TestDeadServer(t *testing.T) {
	const rounds, deadline = 6, 20 * time.Second
	p := newPair(t)
	p.healthyServer()
	volumes := []*lab.Volume{p.Create("d-nfs", "nfs"), p.Create("d-iscsi", "iscsi")}
	late := []*lab.Volume{p.Create("e-nfs", "nfs"), p.Create("e-iscsi", "iscsi")}
	for _, v := range volumes {
		p.Up(v)
		p.work(v)
	}
	p.progress(volumes...)
	well := []*lab.Volume{
		p.CreateOn(&lab.Volume{On: p.Node, Name: "w-nfs", Endpoint: healthy}, "nfs"),
		p.CreateOn(&lab.Volume{On: p.Node, Name: "w-iscsi", Endpoint: healthy}, "iscsi"),
	}
	// cycles times complete cycles with the healthy server's volumes.
	cycles := func() []time.Duration {
		var took []time.Duration
		for range rounds {
			for _, v := range well {
				start := time.Now()
				p.Up(v)
				p.Down(v)
				took = append(took, time.Since(start))
			}
		}
		slices.Sort(took)
		return took
	}
	cycles() // the first ones load modules
	undisturbed := cycles()

	p.Storage.Sh("nft add table inet dead; nft 'add chain inet dead in { type filter hook input priority 0 ; policy drop ; }'; nft 'add chain inet dead out { type filter hook output priority 0 ; policy drop ; }'")
	type outcome struct {
		what string
		err  error
		took time.Duration
	}
	outcomes := make(chan outcome)
	var expected int
	about := func(method, request string) {
		expected++
		go func() {
			start := time.Now()
			_, err := p.Node.TryCall("", deadline, method, request)
			outcomes <- outcome{method + " " + request, err, time.Since(start)}
		}()
	}
	for _, v := range late {
		p.Node.Sh("mkdir -p /mnt/" + v.Name + "/staging /mnt/" + v.Name + "/target")
		about(v.Stage())
	}
	for _, v := range volumes {
		about("csi.v1.Node/NodeGetVolumeStats", fmt.Sprintf(`{"volume_id":%q,"volume_path":"/mnt/%s/target"}`, v.ID, v.Name))
	}
	disturbed := cycles()
	for range expected {
		o := <-outcomes
		// A mounted disk's statistics come from its local filesystem, which still responds for a
		// while.
		ofDisk := strings.Contains(o.what, "NodeGetVolumeStats") && strings.Contains(o.what, strconv.Quote(volumes[1].ID))
		if o.err == nil && !ofDisk {
			t.Errorf("%s succeeded without its server", o.what)
		}
		if over := o.took - deadline; over > deadline/2 {
			t.Errorf("%s ended %s after its deadline", o.what, over.Round(time.Second))
		}
		t.Logf("%s ended after %s: %v", o.what, o.took.Round(100*time.Millisecond), o.err)
	}
	t.Logf("rounds with the healthy server: undisturbed %v, beside the dead one %v", undisturbed, disturbed)
	if was, is := undisturbed[len(undisturbed)-1], disturbed[len(disturbed)-1]; is > 2*was {
		t.Errorf("a call about a healthy server takes %s beside a dead one, and %s otherwise", is, was)
	}

	p.Storage.Sh("nft delete table inet dead")
	p.progress(volumes...)
	p.endWork(volumes...)
	for _, v := range late {
		p.Up(v)
	}
	for _, v := range slices.Concat(volumes, late) {
		p.Down(v)
		p.Remove(v)
	}
	for _, v := range well {
		p.Remove(v)
	}
	p.Node.Sh("hack/vm/services stop nfs; zpool destroy well")
	p.LeftNothing()
	if left := p.Node.Sh("ps -eo stat,args | grep -E '(mount|umount|iscsiadm)' | grep -v -e grep -e rpc || true"); left != "" {
		t.Errorf("processes are left on the node:\n%s", left)
	}
}

// deadNode kills a node that has a file open and a disk mounted, and then force-detaches and
// deletes its volumes.
func (p *pair) deadNode() {
	volumes := []*lab.Volume{p.Create("n-nfs", "nfs"), p.Create("n-iscsi", "iscsi")}
	for _, v := range volumes {
		p.Up(v)
		p.work(v)
	}
	p.progress(volumes...)
	p.Node.Kill()
	// One after the other: the disk is still published when the share is deleted.
	for _, v := range volumes {
		p.Remove(v)
	}
	p.LeftNothingOnStorage()
}
