//go:build guest

// Package e2e tests the built daemon on real ZFS, NFS, iSCSI and NVMe. The tests share one daemon
// and one pool.
package e2e

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	csiv0 "github.com/tarn-csi/tarn/proto/csi/v0"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

// host is the shared daemon and pool.
var host realdaemon.Shared

func TestMain(m *testing.M) { os.Exit(host.Run("e2e", m.Run)) }

// kind is a volume configuration to test.
type kind struct {
	name       string
	parameters map[string]string
	fsType     string
	block      bool
	multiNode  bool
	sizeBytes  int64
}

var diskProtocol = realdaemon.DiskProtocol()

// The suite also requests half of each size, and xfs needs at least 300 MiB.
var kinds = []kind{
	{name: "nfs", parameters: map[string]string{"protocol": "nfs"}, multiNode: true, sizeBytes: 64 << 20},
	{name: diskProtocol + " ext4", parameters: map[string]string{"protocol": diskProtocol}, fsType: "ext4", sizeBytes: 64 << 20},
	{name: diskProtocol + " xfs", parameters: map[string]string{"protocol": diskProtocol, "fsType": "xfs"}, fsType: "xfs", sizeBytes: 640 << 20},
	{name: diskProtocol + " block", parameters: map[string]string{"protocol": diskProtocol}, block: true, multiNode: true, sizeBytes: 64 << 20},
}

func (k kind) protocol() string { return k.parameters["protocol"] }

// word returns the kind's short name.
func (k kind) word() string { return k.name[strings.LastIndexByte(k.name, ' ')+1:] }

func (k kind) capability() *csiv0.VolumeCapability {
	c := &csiv0.VolumeCapability{AccessMode: &csiv0.VolumeCapability_AccessMode{Mode: csiv0.VolumeCapability_AccessMode_SINGLE_NODE_WRITER}}
	if k.block {
		c.AccessType = &csiv0.VolumeCapability_Block{Block: &csiv0.VolumeCapability_BlockVolume{}}
	} else {
		c.AccessType = &csiv0.VolumeCapability_Mount{Mount: &csiv0.VolumeCapability_MountVolume{FsType: k.fsType}}
	}
	return c
}

// testVolume is a volume that a test takes through its lifecycle.
type testVolume struct {
	t     *testing.T
	kind  kind
	id    string
	node  string
	attrs map[string]string
	info  map[string]string
	dir   string
}

const rpcTimeout = 3 * time.Minute

func controllerV0() csiv0.ControllerClient {
	return csiv0.NewControllerClient(host.Daemon.Conn())
}

func nodeV0() csiv0.NodeClient { return csiv0.NewNodeClient(host.Daemon.Conn()) }

func deadline(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), rpcTimeout)
	t.Cleanup(cancel)
	return ctx
}

func must[T any](t *testing.T, what string) func(T, error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		return v
	}
}

func create(t *testing.T, k kind, name string) *testVolume {
	t.Helper()
	r := must[*csiv0.CreateVolumeResponse](t, "CreateVolume")(controllerV0().CreateVolume(deadline(t), &csiv0.CreateVolumeRequest{
		Name: name, CapacityRange: &csiv0.CapacityRange{RequiredBytes: k.sizeBytes},
		VolumeCapabilities: []*csiv0.VolumeCapability{k.capability()}, Parameters: k.parameters,
	}))
	return newTestVolume(t, k, name, r.GetVolume().GetId(), r.GetVolume().GetAttributes())
}

// newTestVolume wraps an existing volume and assigns its node paths.
func newTestVolume(t *testing.T, k kind, name, id string, attributes map[string]string) *testVolume {
	t.Helper()
	node := must[*csiv0.NodeGetIdResponse](t, "NodeGetId")(nodeV0().NodeGetId(deadline(t), &csiv0.NodeGetIdRequest{}))
	l := &testVolume{t: t, kind: k, id: id, attrs: attributes, node: node.GetNodeId(), dir: filepath.Join(host.Daemon.Dir, name)}
	for _, dir := range []string{l.staging(), filepath.Dir(l.target())} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(l.clean)
	return l
}

// clean removes the volume of a failed test, so that it does not affect later tests.
func (l *testVolume) clean() {
	if !l.t.Failed() {
		return
	}
	if err := l.discard(); err != nil {
		l.t.Logf("%s is left behind: %v", l.id, err)
	}
}

// temporary removes the volume when the test ends.
func (l *testVolume) temporary() *testVolume {
	l.t.Cleanup(func() {
		if err := l.discard(); err != nil {
			l.t.Errorf("%s is left behind: %v", l.id, err)
		}
	})
	return l
}

// discard removes the volume in any state. It also works after the test's context has ended.
func (l *testVolume) discard() error {
	ctx, cancel := context.WithTimeout(context.Background(), rpcTimeout)
	defer cancel()
	_, unpublished := nodeV0().NodeUnpublishVolume(ctx, &csiv0.NodeUnpublishVolumeRequest{VolumeId: l.id, TargetPath: l.target()})
	_, unstaged := nodeV0().NodeUnstageVolume(ctx, &csiv0.NodeUnstageVolumeRequest{VolumeId: l.id, StagingTargetPath: l.staging()})
	_, withdrawn := controllerV0().ControllerUnpublishVolume(ctx, &csiv0.ControllerUnpublishVolumeRequest{VolumeId: l.id, NodeId: l.node})
	_, deleted := controllerV0().DeleteVolume(ctx, &csiv0.DeleteVolumeRequest{VolumeId: l.id})
	return errors.Join(unpublished, unstaged, withdrawn, deleted)
}

func (l *testVolume) staging() string { return filepath.Join(l.dir, "staging") }
func (l *testVolume) target() string  { return filepath.Join(l.dir, "pod", "target") }

func (l *testVolume) publish() {
	l.t.Helper()
	r := must[*csiv0.ControllerPublishVolumeResponse](l.t, "ControllerPublishVolume")(controllerV0().ControllerPublishVolume(deadline(l.t), &csiv0.ControllerPublishVolumeRequest{
		VolumeId: l.id, NodeId: l.node, VolumeCapability: l.kind.capability(), VolumeAttributes: l.attrs}))
	l.info = r.GetPublishInfo()
}

func (l *testVolume) stageRequest() *csiv0.NodeStageVolumeRequest {
	return &csiv0.NodeStageVolumeRequest{VolumeId: l.id, PublishInfo: l.info, StagingTargetPath: l.staging(),
		VolumeCapability: l.kind.capability(), VolumeAttributes: l.attrs}
}

func (l *testVolume) stage() {
	l.t.Helper()
	must[*csiv0.NodeStageVolumeResponse](l.t, "NodeStageVolume")(nodeV0().NodeStageVolume(deadline(l.t), l.stageRequest()))
}

func (l *testVolume) nodePublish() {
	l.t.Helper()
	must[*csiv0.NodePublishVolumeResponse](l.t, "NodePublishVolume")(nodeV0().NodePublishVolume(deadline(l.t), &csiv0.NodePublishVolumeRequest{
		VolumeId: l.id, PublishInfo: l.info, StagingTargetPath: l.staging(), TargetPath: l.target(),
		VolumeCapability: l.kind.capability(), VolumeAttributes: l.attrs}))
}

func (l *testVolume) nodeUnpublish() {
	l.t.Helper()
	must[*csiv0.NodeUnpublishVolumeResponse](l.t, "NodeUnpublishVolume")(nodeV0().NodeUnpublishVolume(deadline(l.t), &csiv0.NodeUnpublishVolumeRequest{
		VolumeId: l.id, TargetPath: l.target()}))
}

func (l *testVolume) unstage() {
	l.t.Helper()
	must[*csiv0.NodeUnstageVolumeResponse](l.t, "NodeUnstageVolume")(nodeV0().NodeUnstageVolume(deadline(l.t), &csiv0.NodeUnstageVolumeRequest{
		VolumeId: l.id, StagingTargetPath: l.staging()}))
}

func (l *testVolume) unpublish() {
	l.t.Helper()
	must[*csiv0.ControllerUnpublishVolumeResponse](l.t, "ControllerUnpublishVolume")(controllerV0().ControllerUnpublishVolume(deadline(l.t), &csiv0.ControllerUnpublishVolumeRequest{
		VolumeId: l.id, NodeId: l.node}))
}

func (l *testVolume) remove() {
	l.t.Helper()
	must[*csiv0.DeleteVolumeResponse](l.t, "DeleteVolume")(controllerV0().DeleteVolume(deadline(l.t), &csiv0.DeleteVolumeRequest{VolumeId: l.id}))
}

// up makes a new volume available to a pod.
func (l *testVolume) up() {
	l.t.Helper()
	l.publish()
	l.stage()
	l.nodePublish()
}

func (l *testVolume) down() {
	l.t.Helper()
	l.stopPod()
	l.remove()
}

// stopPod unpublishes a volume that is up.
func (l *testVolume) stopPod() {
	l.t.Helper()
	l.nodeUnpublish()
	l.unstage()
	l.unpublish()
}

// data returns the file or device that a pod would use.
func (l *testVolume) data() string {
	if l.kind.block {
		return l.target()
	}
	return filepath.Join(l.target(), "data")
}

// withoutDaemon stops the daemon while fn runs.
func withoutDaemon(t *testing.T, fn func()) {
	t.Helper()
	if err := host.Daemon.Stop(deadline(t)); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := host.Daemon.Start(context.Background()); err != nil {
			t.Error(err)
		}
	}()
	fn()
}
