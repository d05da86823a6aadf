package steps

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/container-storage-interface/spec/lib/go/csi"
)

// Use is a volume configuration to test.
type Use struct {
	Name   string
	FSType string
	Block  bool
	// Parameters are the StorageClass parameters of every volume.
	Parameters map[string]string
	// Secrets are sent with the requests, for pools that take CHAP credentials from them.
	Secrets map[string]string
	// Only limits fault injection to these calls, because another Use covers the rest. Empty
	// means all calls.
	Only []string
	// Brief omits the snapshots and copies of the volume.
	Brief bool
}

// Disturbs reports whether faults are injected into the named call.
func (u Use) Disturbs(call string) bool { return len(u.Only) == 0 || slices.Contains(u.Only, call) }

// Uses lists the tested configurations.
var Uses = []Use{
	{Name: "nfs", Parameters: map[string]string{"protocol": "nfs", "mode": "2770", "thin": "false"}},
	{Name: "iscsi-ext4", FSType: "ext4", Parameters: map[string]string{"protocol": "iscsi"}},
	{Name: "iscsi-block", Block: true, Parameters: map[string]string{"protocol": "iscsi"},
		Only: []string{"NodeStageVolume", "NodePublishVolume", "NodeExpandVolume", "NodeUnpublishVolume", "NodeUnstageVolume"}},
	{Name: "iscsi-secrets", Block: true, Parameters: map[string]string{"protocol": "iscsi"}, Brief: true,
		Secrets: map[string]string{"node.session.auth.username": "u", "node.session.auth.password": "sixteen-letters!"},
		Only:    []string{"ControllerPublishVolume", "NodeStageVolume", "ControllerUnpublishVolume"}},
	{Name: "nfs-encrypted", Parameters: map[string]string{"protocol": "nfs", "encryption": "on"}},
	{Name: "iscsi-encrypted", Block: true, Parameters: map[string]string{"protocol": "iscsi", "encryption": "on"}},
}

func (u Use) capability() *csi.VolumeCapability {
	c := &csi.VolumeCapability{AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER}}
	if u.Block {
		c.AccessType = &csi.VolumeCapability_Block{Block: &csi.VolumeCapability_BlockVolume{}}
	} else {
		c.AccessType = &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{FsType: u.FSType}}
	}
	return c
}

// call is one idempotent RPC of a lifecycle.
type call struct {
	name string
	do   func(context.Context) (proto.Message, error)
	// volume is the volume that the call creates, or whose key it changes.
	volume string
	// reconciled means that the call may leave secondary cleanup to the next reconcile.
	reconciled bool
	// then runs after the call has succeeded and must also succeed.
	then func(context.Context) error
}

// The sizes of a volume, before and after it is grown.
const (
	sizeBytes  = 64 << 20
	grownBytes = 96 << 20
)

// pool is the pool's name in ids and parameters.
const pool = "tank"

// payload is the workload's data, which must survive every later call.
var payload = []byte("what a workload has written")

// lifecycle calls every RPC in a valid order. It creates a volume, uses it, copies it in
// every way, expands it, and deletes it before its snapshots and copies.
type lifecycle struct {
	world World
	use   Use
	dir   string
	// published are the publish contexts of volumes by name.
	published map[string]map[string]string
	snapshot  string
	group     string
}

func newLifecycle(w World, u Use) *lifecycle {
	return &lifecycle{world: w, use: u, dir: filepath.Join(w.Dir(), u.Name), published: map[string]map[string]string{}}
}

func (l *lifecycle) controller() csi.ControllerClient { return csi.NewControllerClient(l.world.Conn()) }
func (l *lifecycle) node() csi.NodeClient             { return csi.NewNodeClient(l.world.Conn()) }
func (l *lifecycle) groups() csi.GroupControllerClient {
	return csi.NewGroupControllerClient(l.world.Conn())
}

func id(volume string) string { return pool + "/" + volume }

func (l *lifecycle) staging(volume string) string { return filepath.Join(l.dir, volume, "staging") }
func (l *lifecycle) target(volume string) string  { return filepath.Join(l.dir, volume, "target") }

// calls returns the RPCs in order.
func (l *lifecycle) calls() []call {
	if l.use.encrypted() {
		return l.encryptedCalls()
	}
	const v = "v"
	made := []string{"restored", "cloned", "copied"}
	list := []call{l.create("CreateVolume", v, nil, ""), l.publish(v), l.stage(v), l.nodePublish(v, l.write(v))}
	if !l.use.Brief {
		list = append(list,
			call{name: "CreateSnapshot", do: l.takeSnapshot(v)},
			l.create("CreateVolume from a snapshot", made[0], l.fromSnapshot, ""),
			l.create("CreateVolume from a volume", made[1], l.fromVolume(v), ""),
			l.create("CreateVolume by a full copy", made[2], l.fromSnapshot, "full"),
			call{name: "CreateVolumeGroupSnapshot", do: l.takeGroup(v, made[1])},
			call{name: "DeleteVolumeGroupSnapshot", do: l.deleteGroup()},
			call{name: "ControllerModifyVolume", do: l.modify(v)},
			call{name: "ControllerExpandVolume", do: l.expand(v)},
			call{name: "NodeExpandVolume", do: l.nodeExpand(v), then: l.read(v)})
	}
	list = append(list, l.nodeUnpublish(v), l.unstage(v))
	list = append(list, l.staged(v)...)
	list = append(list, l.unpublish(v))
	if l.use.Brief {
		return append(list, l.delete("DeleteVolume", v))
	}
	for _, volume := range made {
		list = append(list, l.used(volume)...)
	}
	return append(list,
		l.delete("DeleteVolume with dependents", v), l.delete("DeleteVolume of a clone", made[1]),
		l.delete("DeleteVolume", made[2]),
		call{name: "DeleteSnapshot with a clone", reconciled: true, do: l.deleteSnapshot},
		l.delete("DeleteVolume, the last of a tree", made[0]))
}

// staged returns calls that mount a volume, verify its data and unmount it. They are unnamed
// and get no faults, because other calls cover the same RPCs.
func (l *lifecycle) staged(volume string) []call {
	return unnamed(l.stage(volume), l.nodePublish(volume, l.read(volume)), l.nodeUnpublish(volume), l.unstage(volume))
}

// used wraps staged in ControllerPublishVolume and ControllerUnpublishVolume.
func (l *lifecycle) used(volume string) []call {
	return slices.Concat(unnamed(l.publish(volume)), l.staged(volume), unnamed(l.unpublish(volume)))
}

func unnamed(list ...call) []call {
	for k := range list {
		list[k].name = ""
	}
	return list
}

func (l *lifecycle) create(name, volume string, source func() *csi.VolumeContentSource, mode string) call {
	return call{name: name, volume: volume, do: func(ctx context.Context) (proto.Message, error) {
		r := &csi.CreateVolumeRequest{
			Name: volume, VolumeCapabilities: []*csi.VolumeCapability{l.use.capability()}, Parameters: map[string]string{},
			CapacityRange: &csi.CapacityRange{RequiredBytes: sizeBytes},
		}
		if source != nil {
			r.VolumeContentSource = source()
		}
		maps.Copy(r.Parameters, l.use.Parameters)
		if mode != "" {
			r.Parameters["cloneMode"] = mode
		}
		return l.controller().CreateVolume(ctx, r)
	}}
}

func (l *lifecycle) fromSnapshot() *csi.VolumeContentSource {
	return &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Snapshot{
		Snapshot: &csi.VolumeContentSource_SnapshotSource{SnapshotId: l.snapshot}}}
}

func (l *lifecycle) fromVolume(volume string) func() *csi.VolumeContentSource {
	return func() *csi.VolumeContentSource {
		return &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Volume{
			Volume: &csi.VolumeContentSource_VolumeSource{VolumeId: id(volume)}}}
	}
}

func (l *lifecycle) publish(volume string) call {
	return call{name: "ControllerPublishVolume", do: func(ctx context.Context) (proto.Message, error) {
		r, err := l.controller().ControllerPublishVolume(ctx, &csi.ControllerPublishVolumeRequest{
			VolumeId: id(volume), NodeId: l.world.NodeID(), VolumeCapability: l.use.capability(), Secrets: l.use.Secrets})
		l.published[volume] = r.GetPublishContext()
		return r, err
	}}
}

func (l *lifecycle) unpublish(volume string) call {
	return call{name: "ControllerUnpublishVolume", do: func(ctx context.Context) (proto.Message, error) {
		return l.controller().ControllerUnpublishVolume(ctx, &csi.ControllerUnpublishVolumeRequest{
			VolumeId: id(volume), NodeId: l.world.NodeID()})
	}}
}

func (l *lifecycle) stage(volume string) call {
	return call{name: "NodeStageVolume", do: func(ctx context.Context) (proto.Message, error) {
		if err := os.MkdirAll(l.staging(volume), 0o750); err != nil {
			return nil, err
		}
		return l.node().NodeStageVolume(ctx, &csi.NodeStageVolumeRequest{
			VolumeId: id(volume), PublishContext: l.published[volume], StagingTargetPath: l.staging(volume),
			VolumeCapability: l.use.capability(), Secrets: l.use.Secrets})
	}}
}

func (l *lifecycle) unstage(volume string) call {
	return call{name: "NodeUnstageVolume", do: func(ctx context.Context) (proto.Message, error) {
		return l.node().NodeUnstageVolume(ctx, &csi.NodeUnstageVolumeRequest{VolumeId: id(volume), StagingTargetPath: l.staging(volume)})
	}}
}

func (l *lifecycle) nodePublish(volume string, then func(context.Context) error) call {
	return call{name: "NodePublishVolume", then: then, do: func(ctx context.Context) (proto.Message, error) {
		return l.node().NodePublishVolume(ctx, &csi.NodePublishVolumeRequest{
			VolumeId: id(volume), PublishContext: l.published[volume], StagingTargetPath: l.staging(volume),
			TargetPath: l.target(volume), VolumeCapability: l.use.capability()})
	}}
}

func (l *lifecycle) nodeUnpublish(volume string) call {
	return call{name: "NodeUnpublishVolume", do: func(ctx context.Context) (proto.Message, error) {
		return l.node().NodeUnpublishVolume(ctx, &csi.NodeUnpublishVolumeRequest{VolumeId: id(volume), TargetPath: l.target(volume)})
	}}
}

func (l *lifecycle) takeSnapshot(volume string) func(context.Context) (proto.Message, error) {
	return func(ctx context.Context) (proto.Message, error) {
		r, err := l.controller().CreateSnapshot(ctx, &csi.CreateSnapshotRequest{Name: "s", SourceVolumeId: id(volume)})
		if err == nil {
			l.snapshot = r.GetSnapshot().GetSnapshotId()
		}
		return r, err
	}
}

func (l *lifecycle) deleteSnapshot(ctx context.Context) (proto.Message, error) {
	return l.controller().DeleteSnapshot(ctx, &csi.DeleteSnapshotRequest{SnapshotId: l.snapshot})
}

func (l *lifecycle) takeGroup(volumes ...string) func(context.Context) (proto.Message, error) {
	return func(ctx context.Context) (proto.Message, error) {
		r := &csi.CreateVolumeGroupSnapshotRequest{Name: "g"}
		for _, v := range volumes {
			r.SourceVolumeIds = append(r.SourceVolumeIds, id(v))
		}
		g, err := l.groups().CreateVolumeGroupSnapshot(ctx, r)
		if err == nil {
			l.group = g.GetGroupSnapshot().GetGroupSnapshotId()
		}
		return g, err
	}
}

func (l *lifecycle) deleteGroup() func(context.Context) (proto.Message, error) {
	return func(ctx context.Context) (proto.Message, error) {
		return l.groups().DeleteVolumeGroupSnapshot(ctx, &csi.DeleteVolumeGroupSnapshotRequest{GroupSnapshotId: l.group})
	}
}

func (l *lifecycle) modify(volume string) func(context.Context) (proto.Message, error) {
	return func(ctx context.Context) (proto.Message, error) {
		return l.controller().ControllerModifyVolume(ctx, &csi.ControllerModifyVolumeRequest{
			VolumeId: id(volume), MutableParameters: map[string]string{"zfs.compression": "zstd", "zfs.sync": "always"}})
	}
}

func (l *lifecycle) expand(volume string) func(context.Context) (proto.Message, error) {
	return func(ctx context.Context) (proto.Message, error) {
		return l.controller().ControllerExpandVolume(ctx, &csi.ControllerExpandVolumeRequest{
			VolumeId: id(volume), CapacityRange: &csi.CapacityRange{RequiredBytes: grownBytes}, VolumeCapability: l.use.capability()})
	}
}

func (l *lifecycle) nodeExpand(volume string) func(context.Context) (proto.Message, error) {
	return func(ctx context.Context) (proto.Message, error) {
		return l.node().NodeExpandVolume(ctx, &csi.NodeExpandVolumeRequest{
			VolumeId: id(volume), VolumePath: l.target(volume), StagingTargetPath: l.staging(volume),
			CapacityRange: &csi.CapacityRange{RequiredBytes: grownBytes}, VolumeCapability: l.use.capability()})
	}
}

func (l *lifecycle) delete(name, volume string) call {
	return call{name: name, reconciled: true, do: func(ctx context.Context) (proto.Message, error) {
		return l.controller().DeleteVolume(ctx, &csi.DeleteVolumeRequest{VolumeId: id(volume)})
	}}
}

func (l *lifecycle) write(volume string) func(context.Context) error {
	return func(context.Context) error { return l.world.Write(l.target(volume), l.use.Block, payload) }
}

func (l *lifecycle) read(volume string) func(context.Context) error {
	return func(context.Context) error {
		got, err := l.world.Read(l.target(volume), l.use.Block, len(payload))
		if err == nil && !bytes.Equal(got, payload) {
			err = fmt.Errorf("%s holds %q, and %q was written", volume, got, payload)
		}
		return err
	}
}
