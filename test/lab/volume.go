//go:build vm

package lab

import (
	"fmt"
	"path/filepath"
	"strings"
)

// Volume is a volume that a node may use.
type Volume struct {
	On                       *Guest // its storage host
	Name, ID, Endpoint, Info string
}

// Capability is the volume capability of a filesystem with one writer, as JSON.
const Capability = `{"mount":{},"access_mode":{"mode":"SINGLE_NODE_WRITER"}}`

// Create makes a volume on the pair's storage host and publishes it to the node.
func (p *Pair) Create(name, protocol string) *Volume {
	p.T.Helper()
	return p.CreateOn(&Volume{On: p.Storage, Name: name}, protocol)
}

// CreateOn is like Create, for the host and endpoint that v names.
func (p *Pair) CreateOn(v *Volume, protocol string) *Volume {
	p.T.Helper()
	v.ID = Field(p.T, v.On.CallAt(v.Endpoint, "csi.v0.Controller/CreateVolume", fmt.Sprintf(
		`{"name":%q,"capacity_range":{"required_bytes":"67108864"},"volume_capabilities":[%s],"parameters":{"protocol":%q}}`,
		v.Name, Capability, protocol)), "volume", "id")
	v.Info = Field(p.T, v.On.CallAt(v.Endpoint, "csi.v0.Controller/ControllerPublishVolume", fmt.Sprintf(
		`{"volume_id":%q,"node_id":%q,"volume_capability":%s}`, v.ID, p.NodeID, Capability)), "publish_info")
	return v
}

// Remove unpublishes and deletes a volume.
func (p *Pair) Remove(v *Volume) {
	p.T.Helper()
	v.On.CallAt(v.Endpoint, "csi.v0.Controller/ControllerUnpublishVolume", fmt.Sprintf(`{"volume_id":%q,"node_id":%q}`, v.ID, p.NodeID))
	v.On.CallAt(v.Endpoint, "csi.v0.Controller/DeleteVolume", fmt.Sprintf(`{"volume_id":%q}`, v.ID))
}

// Stage returns the call of NodeStageVolume.
func (v *Volume) Stage() (method, request string) {
	return "csi.v0.Node/NodeStageVolume", fmt.Sprintf(
		`{"volume_id":%q,"publish_info":%s,"staging_target_path":"/mnt/%s/staging","volume_capability":%s}`, v.ID, v.Info, v.Name, Capability)
}

func (v *Volume) publish() (method, request string) {
	return "csi.v0.Node/NodePublishVolume", fmt.Sprintf(
		`{"volume_id":%q,"publish_info":%s,"staging_target_path":"/mnt/%s/staging","target_path":"/mnt/%s/target","volume_capability":%s}`,
		v.ID, v.Info, v.Name, v.Name, Capability)
}

func (v *Volume) unpublish() (method, request string) {
	return "csi.v0.Node/NodeUnpublishVolume", fmt.Sprintf(`{"volume_id":%q,"target_path":"/mnt/%s/target"}`, v.ID, v.Name)
}

// Unstage returns the call of NodeUnstageVolume.
func (v *Volume) Unstage() (method, request string) {
	return "csi.v0.Node/NodeUnstageVolume", fmt.Sprintf(`{"volume_id":%q,"staging_target_path":"/mnt/%s/staging"}`, v.ID, v.Name)
}

// Up stages and publishes the volume on the node.
func (p *Pair) Up(v *Volume) {
	p.T.Helper()
	p.Node.Sh("mkdir -p /mnt/" + v.Name + "/staging /mnt/" + v.Name + "/target")
	p.Node.Call(v.Stage())
	p.Node.Call(v.publish())
}

// Down unpublishes and unstages the volume on the node.
func (p *Pair) Down(v *Volume) {
	p.T.Helper()
	p.Node.Call(v.unpublish())
	p.Node.Call(v.Unstage())
}

// UsedVolume is a volume with a writer.
type UsedVolume struct {
	*Volume
	Capability, Path string
}

// Provide is like Use, but takes the protocol of a disk and starts no writer.
func (m *Trio) Provide(on *Guest, pool, name, kind, protocol string) UsedVolume {
	m.T.Helper()
	v := UsedVolume{Volume: &Volume{On: on, Name: name, ID: pool + "/" + name}, Capability: Capability, Path: "/mnt/" + name + "/target/log"}
	more := ""
	switch kind {
	case "encrypted":
		more = `,"encryption":"on"`
	case "nfs":
		protocol = kind
	case "block":
		v.Capability, v.Path = strings.Replace(Capability, "mount", "block", 1), filepath.Dir(v.Path)
	default:
		v.Capability = strings.Replace(Capability, "{}", fmt.Sprintf(`{"fs_type":%q}`, kind), 1)
	}
	on.Call("csi.v1.Controller/CreateVolume", fmt.Sprintf(
		`{"name":%q,"capacity_range":{"required_bytes":%d},"volume_capabilities":[%s],"parameters":{"protocol":%q,"pool":%q%s}}`, name, 384<<20, v.Capability, protocol, pool, more))
	if kind == "xfs" {
		// The default log has 64 MiB, which emulated machines zero slowly. The variables permit a smaller log.
		on.Sh("disk=/dev/zvol/" + pool + "/csi/" + name + `; until [ -e $disk ]; do sleep 0.2; done
TEST_DIR=1 TEST_DEV=1 QA_CHECK_FS=1 mkfs.xfs -q -K -m rmapbt=0 -l size=16m $disk`)
	}
	m.Attach(v)
	return v
}

// Attach publishes a volume to the node, and mounts it.
func (m *Trio) Attach(v UsedVolume) {
	m.T.Helper()
	v.Info = Field(m.T, v.On.Call("csi.v1.Controller/ControllerPublishVolume", fmt.Sprintf(
		`{"volume_id":%q,"node_id":%q,"volume_capability":%s}`, v.ID, m.NodeID, v.Capability)), "publish_context")
	m.Mount(v)
}

// Mount stages and publishes a volume with its first publish context, as Kubernetes does.
func (m *Trio) Mount(v UsedVolume) {
	m.T.Helper()
	m.Node.Sh("mkdir -p /mnt/" + v.Name + "/staging " + filepath.Dir(v.Path))
	for _, step := range []func() (string, string){v.Stage, v.publish} {
		method, request := step()
		m.Node.Call(method, strings.Replace(request, Capability, v.Capability, 1))
	}
}

// Stamp is a script that overwrites the start of a volume's file, and syncs it.
func Stamp(v UsedVolume, text string) string {
	return fmt.Sprintf("echo %s | dd of=%s conv=notrunc,fsync status=none", text, v.Path)
}
