//go:build vm

package machines

import (
	"fmt"
	"strings"
)

// twoReaders clones a mounted disk and reads the clone on two kernels at once.
// The fsynced file exists only in the journal.
func (p *pair) twoReaders() {
	const (
		readOnlyMany = `{"mount":{},"access_mode":{"mode":"MULTI_NODE_READER_ONLY"}}`
		secondNode   = "unix:///run/tarn/node-2.sock"
	)
	p.storage.sh("hack/vm/services start iscsi; bin/tarn key node-2 --output /var/lib/tarn/node.key")
	p.storage.start("bin/tarn", "serve", "--mode", "node", "--node-name", "node-2", "--address", storageAddress, "--endpoint", secondNode)
	source := p.create("source", "iscsi")
	p.up(source)
	waitReady(p.t, p.storage, secondNode)
	p.node.sh("echo synced | dd of=/mnt/source/target/file conv=fsync status=none")
	clone := &volume{on: p.storage, name: "clone"}
	clone.id = field(p.t, p.storage.call("csi.v1.Controller/CreateVolume", fmt.Sprintf(
		`{"name":"clone","volume_capabilities":[%s],"volume_content_source":{"volume":{"volume_id":%q}}}`, readOnlyMany, source.id)), "volume", "volume_id")

	readers := []struct {
		*guest
		id, endpoint string
	}{{p.node, p.nodeID, ""}, {p.storage, "node-2@" + storageAddress, secondNode}}
	for _, r := range readers {
		clone.info = field(p.t, p.storage.call("csi.v0.Controller/ControllerPublishVolume", fmt.Sprintf(
			`{"volume_id":%q,"node_id":%q,"volume_capability":%s}`, clone.id, r.id, readOnlyMany)), "publish_info")
		r.sh("mkdir -p /mnt/clone/staging")
		method, request := clone.stage()
		r.callAt(r.endpoint, method, strings.Replace(request, capability, readOnlyMany, 1))
	}
	for _, r := range readers {
		if got := r.sh("cat /mnt/clone/staging/file"); got != "synced" {
			p.t.Errorf("%s reads %q", r.id, got)
		}
		method, request := clone.unstage()
		r.callAt(r.endpoint, method, request)
		p.storage.call("csi.v0.Controller/ControllerUnpublishVolume", fmt.Sprintf(`{"volume_id":%q,"node_id":%q}`, clone.id, r.id))
	}
	p.remove(clone)
	p.down(source)
	p.remove(source)
	p.leftNothing()
}

// zeroedAfterReboot stages a wiped disk after a power loss of the node, with the
// publish context from the time when the disk was blank.
func (p *pair) zeroedAfterReboot() {
	v := p.create("zeroed", "iscsi")
	p.up(v)
	p.node.kill()
	p.storage.sh("dd if=/dev/zero of=/dev/zvol/tank/csi/zeroed bs=1M count=64 conv=fsync status=none")
	p.node.boot()
	p.serveNode()
	p.node.sh("mkdir -p /mnt/zeroed/staging")
	method, request := v.stage()
	if _, err := p.node.tryCall("", callTimeout, method, request); err == nil || !strings.Contains(err.Error(), "e2fsck") {
		p.t.Errorf("got %v, want a refusal with advice on a repair", err)
	}
	p.down(v)
	p.remove(v)
	p.leftNothing()
}
