//go:build guest

package comeback

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/test/poll"
)

// kind describes a volume.
type kind struct {
	protocol, fsType, mountOption string
	block                         bool
	// onePod selects the access mode of ReadWriteOncePod.
	onePod bool
}

var (
	iscsiExt4  = kind{protocol: "iscsi", fsType: "ext4"}
	iscsiBlock = kind{protocol: "iscsi", block: true}
	nvmeExt4   = kind{protocol: "nvme", fsType: "ext4"}
	nvmeBlock  = kind{protocol: "nvme", block: true}
	nfs4       = kind{protocol: "nfs"}
)

func (k kind) isDisk() bool { return k.protocol != "nfs" }

func (k kind) capability() *csi.VolumeCapability {
	c := &csi.VolumeCapability{AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER}}
	if k.onePod {
		c.AccessMode.Mode = csi.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER
	}
	if k.block {
		c.AccessType = &csi.VolumeCapability_Block{Block: &csi.VolumeCapability_BlockVolume{}}
	} else {
		c.AccessType = &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{FsType: k.fsType, MountFlags: strings.Fields(k.mountOption)}}
	}
	return c
}

// volume makes the calls of Kubernetes for one volume. Pods are known by their names.
type volume struct {
	*site
	kind
	name, id, nodeID string
	volumeContext    map[string]string
	// publishContext is that of the latest publication.
	publishContext map[string]string
}

// The pods of a test. The old pod is cut off, and the new pod starts on the same node.
const (
	oldPod = "old"
	newPod = "new"
)

func (s *site) controllerService() csi.ControllerClient {
	return csi.NewControllerClient(s.host.Conn())
}

func (s *site) nodeService() csi.NodeClient { return csi.NewNodeClient(s.node.Conn()) }

// secrets returns the CHAP credentials. The manual's class passes them to ControllerPublishVolume and NodeStageVolume, but not to NodePublishVolume.
func (s *site) secrets() map[string]string {
	if s.chap != "secrets" {
		return nil
	}
	return map[string]string{"node.session.auth.username": "worker", "node.session.auth.password": "the-same-each-time"}
}

func (s *site) create(name string, k kind) *volume {
	s.t.Helper()
	sizeBytes := int64(32 << 20)
	if k.fsType == "xfs" {
		sizeBytes = 320 << 20
	}
	created, err := s.controllerService().CreateVolume(s.deadline(), &csi.CreateVolumeRequest{
		Name: name, CapacityRange: &csi.CapacityRange{RequiredBytes: sizeBytes},
		VolumeCapabilities: []*csi.VolumeCapability{k.capability()}, Parameters: map[string]string{"protocol": k.protocol},
	})
	must(s.t, err)
	info, err := s.nodeService().NodeGetInfo(s.deadline(), &csi.NodeGetInfoRequest{})
	must(s.t, err)
	v := &volume{site: s, kind: k, name: name, id: created.GetVolume().GetVolumeId(), nodeID: info.GetNodeId(), volumeContext: created.GetVolume().GetVolumeContext()}
	must(s.t, os.MkdirAll(v.staging(), 0o755))
	s.t.Cleanup(func() {
		if err := v.remove(); err != nil {
			s.t.Errorf("cannot remove %s: %v", v.id, err)
		}
	})
	return v
}

// remove deletes the volume in any state.
func (v *volume) remove() error {
	if err := errors.Join(v.stopPod(oldPod), v.stopPod(newPod)); err != nil {
		return err
	}
	if err := cmp.Or(v.unstage(), v.unpublish()); err != nil {
		return err
	}
	_, err := v.controllerService().DeleteVolume(v.deadline(), &csi.DeleteVolumeRequest{VolumeId: v.id})
	return err
}

func (v *volume) dataset() string { return v.pool.Parent() + "/" + v.name }

func (v *volume) staging() string { return filepath.Join(v.pool.Dir, v.name, "staging") }

func (v *volume) target(pod string) string { return filepath.Join(v.pool.Dir, v.name, pod) }

func failed(call string, err error) error {
	if err != nil {
		return fmt.Errorf("%s: %w", call, err)
	}
	return nil
}

func (v *volume) publish() {
	v.t.Helper()
	r, err := v.controllerService().ControllerPublishVolume(v.deadline(), &csi.ControllerPublishVolumeRequest{
		VolumeId: v.id, NodeId: v.nodeID, VolumeCapability: v.capability(), VolumeContext: v.volumeContext, Secrets: v.secrets()})
	must(v.t, failed("ControllerPublishVolume", err))
	v.publishContext = r.GetPublishContext()
}

func (v *volume) unpublish() error {
	_, err := v.controllerService().ControllerUnpublishVolume(v.deadline(), &csi.ControllerUnpublishVolumeRequest{VolumeId: v.id, NodeId: v.nodeID, Secrets: v.secrets()})
	return failed("ControllerUnpublishVolume", err)
}

// whileBusy repeats a call that has met the node's sweep, as the kubelet does.
func (v *volume) whileBusy(call func() error) (err error) {
	v.t.Helper()
	poll.Until(v.t, "no other operation has the volume", func() bool {
		err = call()
		return status.Code(err) != codes.Aborted
	})
	return err
}

func (v *volume) stage() error {
	err := v.whileBusy(func() error {
		_, err := v.nodeService().NodeStageVolume(v.deadline(), &csi.NodeStageVolumeRequest{VolumeId: v.id, StagingTargetPath: v.staging(),
			PublishContext: v.publishContext, VolumeCapability: v.capability(), VolumeContext: v.volumeContext, Secrets: v.secrets()})
		return err
	})
	return failed("NodeStageVolume", err)
}

func (v *volume) unstage() error {
	_, err := v.nodeService().NodeUnstageVolume(v.deadline(), &csi.NodeUnstageVolumeRequest{VolumeId: v.id, StagingTargetPath: v.staging()})
	return failed("NodeUnstageVolume", err)
}

func (v *volume) startPod(pod string) error {
	err := v.whileBusy(func() error {
		_, err := v.nodeService().NodePublishVolume(v.deadline(), &csi.NodePublishVolumeRequest{VolumeId: v.id, StagingTargetPath: v.staging(), TargetPath: v.target(pod),
			PublishContext: v.publishContext, VolumeCapability: v.capability(), VolumeContext: v.volumeContext})
		return err
	})
	return failed("NodePublishVolume", err)
}

func (v *volume) stopPod(pod string) error {
	_, err := v.nodeService().NodeUnpublishVolume(v.deadline(), &csi.NodeUnpublishVolumeRequest{VolumeId: v.id, TargetPath: v.target(pod)})
	return failed("NodeUnpublishVolume", err)
}

// up makes all calls that precede a pod.
func (v *volume) up(pod string) {
	v.t.Helper()
	v.publish()
	must(v.t, v.stage())
	must(v.t, v.startPod(pod))
}

// mounts returns the volume's lines of the mount table, with their mount IDs and devices.
func (v *volume) mounts() string {
	v.t.Helper()
	table, err := os.ReadFile("/proc/self/mountinfo")
	must(v.t, err)
	var lines string
	for line := range strings.Lines(string(table)) {
		if strings.Contains(line, " "+filepath.Dir(v.staging())+"/") {
			lines += line
		}
	}
	if lines == "" {
		v.t.Fatalf("%s has no mount", v.id)
	}
	return lines
}
