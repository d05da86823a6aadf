package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	nodeID     = "node-1@127.0.0.1"
	rpcTimeout = 5 * time.Minute
)

// volumeMiB is the size of every volume. The flag -mib sets it.
var volumeMiB int64 = 256

func volumeBytes() int64   { return volumeMiB << 20 }
func expandedBytes() int64 { return 2 * volumeBytes() }

// driver is the client of a CSI driver.
type driver struct {
	controller csi.ControllerClient
	node       csi.NodeClient
	encrypted  bool
}

func newDriver(conn grpc.ClientConnInterface) *driver {
	return &driver{controller: csi.NewControllerClient(conn), node: csi.NewNodeClient(conn)}
}

// claim is one volume of a driver. It keeps the responses that later calls need, as an
// orchestrator does.
type claim struct {
	*driver
	protocol, name string
	// dir holds the staging path and the target path.
	dir string

	volume              *csi.Volume
	publishContext      map[string]string
	snapshotID, cloneID string
	// cloneMode is empty for the default.
	cloneMode string
}

// claim returns a volume that does not exist yet. Its mounts will be below dir.
func (d *driver) claim(dir, protocol, name string) *claim {
	return &claim{driver: d, protocol: protocol, name: name, dir: filepath.Join(dir, "mounts", name)}
}

func (c *claim) stagingPath() string { return filepath.Join(c.dir, "staging") }
func (c *claim) targetPath() string  { return filepath.Join(c.dir, "target") }

func (c *claim) capability() *csi.VolumeCapability {
	mount := &csi.VolumeCapability_MountVolume{}
	if c.protocol == "iscsi" {
		mount.FsType = "ext4"
	}
	return &csi.VolumeCapability{
		AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER},
		AccessType: &csi.VolumeCapability_Mount{Mount: mount},
	}
}

// call sends a request. As an orchestrator would, it retries a call that conflicted with another
// operation on the volume or timed out waiting for udev.
func call[Request, Response any](ctx context.Context, rpc func(context.Context, Request, ...grpc.CallOption) (Response, error), r Request) (Response, error) {
	ctx, cancel := context.WithTimeout(ctx, rpcTimeout)
	defer cancel()
	for {
		response, err := rpc(ctx, r)
		if ctx.Err() != nil || !slices.Contains([]codes.Code{codes.Aborted, codes.Unavailable, codes.FailedPrecondition}, status.Code(err)) {
			return response, err
		}
	}
}

// createVolume creates a volume, which is empty unless snapshotID is set.
func (c *claim) createVolume(ctx context.Context, name, snapshotID string) (*csi.Volume, error) {
	r := &csi.CreateVolumeRequest{
		Name: name, CapacityRange: &csi.CapacityRange{RequiredBytes: volumeBytes()},
		Parameters: map[string]string{"protocol": c.protocol}, VolumeCapabilities: []*csi.VolumeCapability{c.capability()},
	}
	if c.encrypted {
		r.Parameters["encryption"] = "on"
	}
	if c.cloneMode != "" {
		r.Parameters["cloneMode"] = c.cloneMode
	}
	if snapshotID != "" {
		r.VolumeContentSource = &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Snapshot{
			Snapshot: &csi.VolumeContentSource_SnapshotSource{SnapshotId: snapshotID}}}
	}
	response, err := call(ctx, c.controller.CreateVolume, r)
	return response.GetVolume(), err
}

func (c *claim) create(ctx context.Context) (err error) {
	c.volume, err = c.createVolume(ctx, c.name, "")
	return err
}

// fullCopy stores the ID of its volume for deleteClone.
func (c *claim) fullCopy(ctx context.Context) error {
	full := *c
	full.cloneMode = "full"
	v, err := full.createVolume(ctx, c.name+"-copy", c.snapshotID)
	c.cloneID = v.GetVolumeId()
	return err
}

func (c *claim) publish(ctx context.Context) error {
	response, err := call(ctx, c.controller.ControllerPublishVolume, &csi.ControllerPublishVolumeRequest{
		VolumeId: c.volume.GetVolumeId(), NodeId: nodeID, VolumeCapability: c.capability(), VolumeContext: c.volume.GetVolumeContext()})
	c.publishContext = response.GetPublishContext()
	return err
}

func (c *claim) stage(ctx context.Context) error {
	if err := os.MkdirAll(c.stagingPath(), 0o755); err != nil {
		return err
	}
	_, err := call(ctx, c.node.NodeStageVolume, &csi.NodeStageVolumeRequest{
		VolumeId: c.volume.GetVolumeId(), StagingTargetPath: c.stagingPath(), VolumeCapability: c.capability(),
		PublishContext: c.publishContext, VolumeContext: c.volume.GetVolumeContext()})
	return err
}

func (c *claim) nodePublish(ctx context.Context) error {
	_, err := call(ctx, c.node.NodePublishVolume, &csi.NodePublishVolumeRequest{
		VolumeId: c.volume.GetVolumeId(), StagingTargetPath: c.stagingPath(), TargetPath: c.targetPath(), VolumeCapability: c.capability(),
		PublishContext: c.publishContext, VolumeContext: c.volume.GetVolumeContext()})
	return err
}

func (c *claim) stats(ctx context.Context) error {
	_, err := call(ctx, c.node.NodeGetVolumeStats, &csi.NodeGetVolumeStatsRequest{VolumeId: c.volume.GetVolumeId(), VolumePath: c.targetPath()})
	return err
}

func (c *claim) list(ctx context.Context) error {
	_, err := call(ctx, c.controller.ListVolumes, &csi.ListVolumesRequest{})
	return err
}

func (c *claim) capacity(ctx context.Context) error {
	_, err := call(ctx, c.controller.GetCapacity, &csi.GetCapacityRequest{Parameters: map[string]string{"protocol": c.protocol}})
	return err
}

func (c *claim) nodeUnpublish(ctx context.Context) error {
	_, err := call(ctx, c.node.NodeUnpublishVolume, &csi.NodeUnpublishVolumeRequest{VolumeId: c.volume.GetVolumeId(), TargetPath: c.targetPath()})
	return err
}

func (c *claim) unstage(ctx context.Context) error {
	_, err := call(ctx, c.node.NodeUnstageVolume, &csi.NodeUnstageVolumeRequest{VolumeId: c.volume.GetVolumeId(), StagingTargetPath: c.stagingPath()})
	return err
}

func (c *claim) unpublish(ctx context.Context) error {
	_, err := call(ctx, c.controller.ControllerUnpublishVolume, &csi.ControllerUnpublishVolumeRequest{VolumeId: c.volume.GetVolumeId(), NodeId: nodeID})
	return err
}

func (c *claim) snapshot(ctx context.Context) error {
	response, err := call(ctx, c.controller.CreateSnapshot, &csi.CreateSnapshotRequest{SourceVolumeId: c.volume.GetVolumeId(), Name: c.name + "-s"})
	c.snapshotID = response.GetSnapshot().GetSnapshotId()
	return err
}

func (c *claim) clone(ctx context.Context) error {
	clone, err := c.createVolume(ctx, c.name+"-c", c.snapshotID)
	c.cloneID = clone.GetVolumeId()
	return err
}

func (c *claim) expand(ctx context.Context) error {
	_, err := call(ctx, c.controller.ControllerExpandVolume, &csi.ControllerExpandVolumeRequest{
		VolumeId: c.volume.GetVolumeId(), CapacityRange: &csi.CapacityRange{RequiredBytes: expandedBytes()}, VolumeCapability: c.capability()})
	return err
}

func (c *claim) deleteClone(ctx context.Context) error {
	_, err := call(ctx, c.controller.DeleteVolume, &csi.DeleteVolumeRequest{VolumeId: c.cloneID})
	return err
}

func (c *claim) deleteSnapshot(ctx context.Context) error {
	_, err := call(ctx, c.controller.DeleteSnapshot, &csi.DeleteSnapshotRequest{SnapshotId: c.snapshotID})
	return err
}

func (c *claim) delete(ctx context.Context) error {
	_, err := call(ctx, c.controller.DeleteVolume, &csi.DeleteVolumeRequest{VolumeId: c.volume.GetVolumeId()})
	return err
}

// inOrder calls the functions until one fails.
func inOrder(ctx context.Context, list ...func(context.Context) error) error {
	for _, do := range list {
		if err := do(ctx); err != nil {
			return err
		}
	}
	return nil
}

// checkMounted returns an error unless a filesystem is mounted at the target path.
func (c *claim) checkMounted() error {
	var parent, target unix.Stat_t
	if err := errors.Join(unix.Stat(c.dir, &parent), unix.Stat(c.targetPath(), &target)); err != nil {
		return fmt.Errorf("cannot check the mount at %s: %w", c.targetPath(), err)
	}
	if parent.Dev == target.Dev {
		return fmt.Errorf("no volume is mounted at %s", c.targetPath())
	}
	return nil
}
