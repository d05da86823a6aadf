//go:build vm

package outage

import (
	"fmt"
	"strings"

	"github.com/tarn-csi/tarn/test/lab"
)

// twoReaders clones a mounted disk and reads the clone on two kernels at once.
// The fsynced file exists only in the journal.
func (p *pair) twoReaders() {
	const (
		readOnlyMany = `{"mount":{},"access_mode":{"mode":"MULTI_NODE_READER_ONLY"}}`
		secondNode   = "unix:///run/tarn/node-2.sock"
	)
	p.Storage.Sh("hack/vm/services start iscsi; bin/tarn key node-2 --output /var/lib/tarn/node.key")
	p.Storage.Start("bin/tarn", "serve", "--mode", "node", "--node-name", "node-2", "--address", lab.StorageAddress, "--endpoint", secondNode)
	source := p.Create("source", "iscsi")
	p.Up(source)
	lab.WaitReady(p.T, p.Storage, secondNode)
	p.Node.Sh("echo synced | dd of=/mnt/source/target/file conv=fsync status=none")
	clone := &lab.Volume{On: p.Storage, Name: "clone"}
	clone.ID = lab.Field(p.T, p.Storage.Call("csi.v1.Controller/CreateVolume", fmt.Sprintf(
		`{"name":"clone","volume_capabilities":[%s],"volume_content_source":{"volume":{"volume_id":%q}}}`, readOnlyMany, source.ID)), "volume", "volume_id")

	readers := []struct {
		*lab.Guest
		id, endpoint string
	}{{p.Node, p.NodeID, ""}, {p.Storage, "node-2@" + lab.StorageAddress, secondNode}}
	for _, r := range readers {
		clone.Info = lab.Field(p.T, p.Storage.Call("csi.v0.Controller/ControllerPublishVolume", fmt.Sprintf(
			`{"volume_id":%q,"node_id":%q,"volume_capability":%s}`, clone.ID, r.id, readOnlyMany)), "publish_info")
		r.Sh("mkdir -p /mnt/clone/staging")
		method, request := clone.Stage()
		r.CallAt(r.endpoint, method, strings.Replace(request, lab.Capability, readOnlyMany, 1))
	}
	for _, r := range readers {
		if got := r.Sh("cat /mnt/clone/staging/file"); got != "synced" {
			p.T.Errorf("%s reads %q", r.id, got)
		}
		method, request := clone.Unstage()
		r.CallAt(r.endpoint, method, request)
		p.Storage.Call("csi.v0.Controller/ControllerUnpublishVolume", fmt.Sprintf(`{"volume_id":%q,"node_id":%q}`, clone.ID, r.id))
	}
	p.Remove(clone)
	p.Down(source)
	p.Remove(source)
	p.LeftNothing()
}

// zeroedAfterReboot stages a wiped disk after a power loss of the node, with the
// publish context from the time when the disk was blank.
func (p *pair) zeroedAfterReboot() {
	v := p.Create("zeroed", "iscsi")
	p.Up(v)
	p.Node.Kill()
	p.Storage.Sh("dd if=/dev/zero of=/dev/zvol/tank/csi/zeroed bs=1M count=64 conv=fsync status=none")
	p.Node.Boot()
	p.serveNode()
	p.Node.Sh("mkdir -p /mnt/zeroed/staging")
	method, request := v.Stage()
	if _, err := p.Node.TryCall("", lab.CallTimeout, method, request); err == nil || !strings.Contains(err.Error(), "e2fsck") {
		p.T.Errorf("got %v, want a refusal with advice on a repair", err)
	}
	p.Down(v)
	p.Remove(v)
	p.LeftNothing()
}
