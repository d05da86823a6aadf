//go:build vm

package machines

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/faults/storm"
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
			name, capability, protocol, more)
	}
	return []call{
		{"csi.v1.Controller/CreateVolume", create(name, "")},
		{"csi.v1.Controller/ControllerPublishVolume", fmt.Sprintf(`{"volume_id":%q,"node_id":%q,"volume_capability":%s}`, id, nodeID, capability)},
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
	t := p.t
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
	volumes := []*volume{p.create("p-nfs", "nfs"), p.create("p-iscsi", "iscsi")}
	for _, v := range volumes {
		p.up(v)
		p.work(v)
	}
	p.progress(volumes...)
	before := p.exportsOf(volumes...)

	var calls []call
	if testing.Short() { // pick two calls that a short run would not reach in sequence
		calls = append(calls, life("nfs", p.nodeID)...)
		for skipped := random.IntN(len(calls) - losses); skipped > 0; skipped-- {
			p.storage.call(calls[0].method, calls[0].request)
			calls = calls[1:]
		}
	}
	for lost := 0; lost < losses || len(calls) > 0; lost++ {
		if len(calls) == 0 {
			calls = life([]string{"nfs", "iscsi"}[lost/len(life("nfs", ""))%2], p.nodeID)
		}
		c := calls[0]
		calls = calls[1:]
		if lost < losses {
			moment := time.Duration(random.Int64N(int64(callLasts)))
			t.Logf("%d: the power fails %s after the begin of %s", lost+1, moment.Round(time.Millisecond), c.method)
			p.storage.start("bin/csi-call", c.method, c.request)
			time.Sleep(moment) // sets the moment of the power loss
			p.storage.kill()
			p.bootStorage()
			if after := p.exportsOf(volumes...); after != before {
				t.Fatalf("the exports are not what they were\nbefore:\n%s\nafter:\n%s", before, after)
			}
			p.progress(volumes...)
		}
		p.storage.call(c.method, c.request)
	}
	p.endWork(volumes...)

	p.wrongOrder(volumes)
	for _, v := range volumes {
		p.down(v)
		p.remove(v)
	}
	p.leftNothing()
}

// wrongOrder starts the NFS server before the pool is imported. `tarn check` must report
// this, and the daemon must repair the exports.
func (p *pair) wrongOrder(volumes []*volume) {
	p.t.Helper()
	const check = "bin/tarn check --mode controller --pool tank=tank/csi --address " + storageAddress
	before := p.exportsOf(volumes...)
	p.storage.kill()
	p.storage.boot()
	p.storage.sh(persistent + "hack/vm/services start nfs lio")
	time.Sleep(2 * time.Second) // the timestamps are too coarse to order closer events
	p.storage.sh(importPool)
	if out, err := p.storage.try(check); err == nil || !strings.Contains(out, "before pool tank was imported") {
		p.t.Errorf("tarn check does not say that the NFS server was started before the pool: %v\n%s", err, out)
	}
	p.serve()
	if after := p.exportsOf(volumes...); after != before {
		p.t.Errorf("the exports are not what they were\nbefore:\n%s\nafter:\n%s", before, after)
	}
	if out, err := p.storage.try(check); err != nil {
		p.t.Errorf("tarn check with everything in order again: %v\n%s", err, out)
	}
}
