//go:build vm

package outage

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/faults/storm"
	"github.com/tarn-csi/tarn/test/lab"
)

// Numbers of power losses in the short and the long test.
const (
	fewLosses  = 2
	manyLosses = 50
	// callLasts is the approximate duration of a call in an emulated machine. The power fails
	// within this window.
	callLasts = 1500 * time.Millisecond
)

// call is a call to the storage host.
type call struct{ method, request string }

// life returns the calls of a volume lifecycle with a snapshot and a clone.
func life(protocol, nodeID string) []call {
	name := "s-" + protocol
	id, snapshot, clone := "tank/"+name, "tank/"+name+"@s", "tank/"+name+"-clone"
	create := func(name, more string) string {
		return fmt.Sprintf(`{"name":%q,"capacity_range":{"required_bytes":"67108864"},"volume_capabilities":[%s],"parameters":{"protocol":%q}%s}`,
			name, lab.Capability, protocol, more)
	}
	return []call{
		{"csi.v1.Controller/CreateVolume", create(name, "")},
		{"csi.v1.Controller/ControllerPublishVolume", fmt.Sprintf(`{"volume_id":%q,"node_id":%q,"volume_capability":%s}`, id, nodeID, lab.Capability)},
		{"csi.v1.Controller/CreateSnapshot", fmt.Sprintf(`{"source_volume_id":%q,"name":"s"}`, id)},
		{"csi.v1.Controller/CreateVolume", create(name+"-clone", fmt.Sprintf(`,"volume_content_source":{"snapshot":{"snapshot_id":%q}}`, snapshot))},
		{"csi.v1.Controller/ControllerExpandVolume", fmt.Sprintf(`{"volume_id":%q,"capacity_range":{"required_bytes":"134217728"}}`, id)},
		{"csi.v1.Controller/ControllerUnpublishVolume", fmt.Sprintf(`{"volume_id":%q,"node_id":%q}`, id, nodeID)},
		{"csi.v1.Controller/DeleteVolume", fmt.Sprintf(`{"volume_id":%q}`, clone)},
		{"csi.v1.Controller/DeleteSnapshot", fmt.Sprintf(`{"snapshot_id":%q}`, snapshot)},
		{"csi.v1.Controller/DeleteVolume", fmt.Sprintf(`{"volume_id":%q}`, id)},
	}
}

// powerLoss repeatedly cuts the storage host's power during an RPC while a node writes.
// After each boot, the exports must be restored automatically, open files must work, and
// acknowledged data must be intact. Retrying the interrupted RPC must succeed.
func (p *pair) powerLoss() {
	t := p.T
	seed, err := storm.Seed()
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("repeat with TARN_SEED=%d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	losses := manyLosses
	if testing.Short() {
		losses = fewLosses
	}
	volumes := []*lab.Volume{p.Create("p-nfs", "nfs"), p.Create("p-iscsi", "iscsi")}
	for _, v := range volumes {
		p.Up(v)
		p.work(v)
	}
	p.progress(volumes...)
	before := p.exportsOf(volumes...)

	var calls []call
	if testing.Short() { // pick two calls that a short run would not reach in sequence
		calls = append(calls, life("nfs", p.NodeID)...)
		for skipped := random.IntN(len(calls) - losses); skipped > 0; skipped-- {
			p.Storage.Call(calls[0].method, calls[0].request)
			calls = calls[1:]
		}
	}
	for lost := 0; lost < losses || len(calls) > 0; lost++ {
		if len(calls) == 0 {
			calls = life([]string{"nfs", "iscsi"}[lost/len(life("nfs", ""))%2], p.NodeID)
		}
		c := calls[0]
		calls = calls[1:]
		if lost < losses {
			moment := time.Duration(random.Int64N(int64(callLasts)))
			t.Logf("%d: the power fails %s after the begin of %s", lost+1, moment.Round(time.Millisecond), c.method)
			p.Storage.Start("bin/csi-call", c.method, c.request)
			time.Sleep(moment) // sets the moment of the power loss
			p.Storage.Kill()
			p.bootStorage()
			if after := p.exportsOf(volumes...); after != before {
				t.Fatalf("the exports are not what they were\nbefore:\n%s\nafter:\n%s", before, after)
			}
			p.progress(volumes...)
		}
		p.Storage.Call(c.method, c.request)
	}
	p.endWork(volumes...)

	p.wrongOrder(volumes)
	for _, v := range volumes {
		p.Down(v)
		p.Remove(v)
	}
	p.LeftNothing()
}

// wrongOrder starts the NFS server before the pool is imported. `tarn check` must report
// this, and the daemon must repair the exports.
func (p *pair) wrongOrder(volumes []*lab.Volume) {
	p.T.Helper()
	const check = "bin/tarn check --mode controller --pool tank=tank/csi --address " + lab.StorageAddress
	before := p.exportsOf(volumes...)
	p.Storage.Kill()
	p.Storage.Boot()
	p.Storage.Sh(lab.KeepState + "hack/vm/services start nfs lio")
	time.Sleep(2 * time.Second) // the timestamps are too coarse to order closer events
	p.Storage.Sh(importPool)
	if out, err := p.Storage.Try(check); err == nil || !strings.Contains(out, "before pool tank was imported") {
		p.T.Errorf("tarn check does not say that the NFS server was started before the pool: %v\n%s", err, out)
	}
	p.serve()
	if after := p.exportsOf(volumes...); after != before {
		p.T.Errorf("the exports are not what they were\nbefore:\n%s\nafter:\n%s", before, after)
	}
	if out, err := p.Storage.Try(check); err != nil {
		p.T.Errorf("tarn check with everything in order again: %v\n%s", err, out)
	}
}
