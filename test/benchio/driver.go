package main

import (
	"context"
	"fmt"
	"os"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

// driver is a daemon that is both controller and node.
type driver struct {
	csi.ControllerClient
	csi.NodeClient
	daemon *realdaemon.Daemon
	nodeID string
}

// startDriver uses the configuration file that the step start has written.
func startDriver(ctx context.Context) (*driver, error) {
	daemon := &realdaemon.Daemon{Dir: "/tmp/tarn", Pool: "tank=tank/csi", Args: []string{"--config", "/tmp/tarn/config.yaml", "--log-level", "info"}}
	if err := daemon.Start(ctx); err != nil {
		return nil, fmt.Errorf("%w\n%s", err, daemon.Log())
	}
	d := &driver{ControllerClient: csi.NewControllerClient(daemon.Conn()), NodeClient: csi.NewNodeClient(daemon.Conn()), daemon: daemon}
	info, err := d.NodeGetInfo(ctx, &csi.NodeGetInfoRequest{})
	d.nodeID = info.GetNodeId()
	return d, err
}

// claim is a volume with Tarn's defaults.
type claim struct {
	driver                   *driver
	protocol, name, path, id string
	capability               *csi.VolumeCapability
	published                map[string]string
}

func (d *driver) filesystem(protocol, name string) *claim {
	return &claim{driver: d, protocol: protocol, name: protocol + "-" + name, path: "/mnt/staging", capability: &csi.VolumeCapability{
		AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{}},
		AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER},
	}}
}

func (d *driver) rawBlock(protocol, name string) *claim {
	c := d.filesystem(protocol, name)
	c.path, c.capability.AccessType = "/mnt/"+c.name, &csi.VolumeCapability_Block{Block: &csi.VolumeCapability_BlockVolume{}}
	return c
}

func inOrder(ctx context.Context, calls ...func(context.Context) error) error {
	for _, call := range calls {
		if err := call(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (c *claim) create(ctx context.Context) error {
	parameters := map[string]string{"protocol": c.protocol}
	if protocol, isLocal := networkOf[c.protocol]; isLocal {
		parameters = map[string]string{"protocol": protocol, "localAccess": "true"}
	}
	answer, err := c.driver.CreateVolume(ctx, &csi.CreateVolumeRequest{
		Name: c.name, CapacityRange: &csi.CapacityRange{RequiredBytes: 1 << 30},
		VolumeCapabilities: []*csi.VolumeCapability{c.capability}, Parameters: parameters,
	})
	c.id = answer.GetVolume().GetVolumeId()
	return err
}

func (c *claim) publish(ctx context.Context) error {
	answer, err := c.driver.ControllerPublishVolume(ctx, &csi.ControllerPublishVolumeRequest{VolumeId: c.id, NodeId: c.driver.nodeID, VolumeCapability: c.capability})
	c.published = answer.GetPublishContext()
	if _, isLocal := networkOf[c.protocol]; err == nil && isLocal && c.published[volume.KeyDataset] == "" {
		return fmt.Errorf("cannot measure local access: %s uses the network", c.id)
	}
	return err
}

func (c *claim) stage(ctx context.Context) error {
	if err := os.MkdirAll(c.path, 0o755); err != nil {
		return err
	}
	_, err := c.driver.NodeStageVolume(ctx, &csi.NodeStageVolumeRequest{VolumeId: c.id, PublishContext: c.published, StagingTargetPath: c.path, VolumeCapability: c.capability})
	return err
}

// mount gives the staged volume to a pod at mountPoint.
func (c *claim) mount(ctx context.Context) error {
	_, err := c.driver.NodePublishVolume(ctx, &csi.NodePublishVolumeRequest{
		VolumeId: c.id, PublishContext: c.published, StagingTargetPath: c.path, TargetPath: mountPoint, VolumeCapability: c.capability,
	})
	return err
}

func (c *claim) unmount(ctx context.Context) error {
	_, err := c.driver.NodeUnpublishVolume(ctx, &csi.NodeUnpublishVolumeRequest{VolumeId: c.id, TargetPath: mountPoint})
	return err
}

func (c *claim) unstage(ctx context.Context) error {
	_, err := c.driver.NodeUnstageVolume(ctx, &csi.NodeUnstageVolumeRequest{VolumeId: c.id, StagingTargetPath: c.path})
	return err
}

func (c *claim) unpublish(ctx context.Context) error {
	_, err := c.driver.ControllerUnpublishVolume(ctx, &csi.ControllerUnpublishVolumeRequest{VolumeId: c.id, NodeId: c.driver.nodeID})
	return err
}

func (c *claim) destroy(ctx context.Context) error {
	_, err := c.driver.DeleteVolume(ctx, &csi.DeleteVolumeRequest{VolumeId: c.id})
	return err
}
