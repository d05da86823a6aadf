package csi

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Client calls the controller of another Tarn process over a Unix socket. The methods use
// the types of pkg/controller, and they convert gRPC status codes back to errors such as
// fault.NotFound.
type Client struct {
	socket string
	conn   *grpc.ClientConn
	client csi.ControllerClient
}

// reconnectBackoff is the longest pause between connection attempts. It is short, because
// connecting to a local socket is cheap.
const reconnectBackoff = time.Second

// NewClient returns a client for the socket, which need not exist yet.
func NewClient(socket string) (*Client, error) {
	conn, err := grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: reconnectBackoff / 10, Multiplier: 2, MaxDelay: reconnectBackoff},
			MinConnectTimeout: 5 * time.Second,
		}))
	if err != nil {
		return nil, err
	}
	return &Client{socket: socket, conn: conn, client: csi.NewControllerClient(conn)}, nil
}

// Close closes the connection.
func (c *Client) Close() error { return c.conn.Close() }

// Get calls ControllerGetVolume.
func (c *Client) Get(ctx context.Context, volumeID string) (volume.Volume, error) {
	a, err := c.client.ControllerGetVolume(ctx, &csi.ControllerGetVolumeRequest{VolumeId: volumeID})
	if err != nil {
		return volume.Volume{}, c.fault(err)
	}
	v := volumeOf(a.GetVolume())
	v.Nodes = a.GetStatus().GetPublishedNodeIds()
	return v, nil
}

// Create calls CreateVolume without a content source.
func (c *Client) Create(ctx context.Context, req provision.CreateRequest) (volume.Volume, error) {
	m := &csi.CreateVolumeRequest{
		Name:              req.Name,
		CapacityRange:     &csi.CapacityRange{RequiredBytes: req.Size.RequiredBytes, LimitBytes: req.Size.LimitBytes},
		Parameters:        req.Parameters,
		MutableParameters: req.Mutable,
	}
	for _, wanted := range req.Capabilities {
		m.VolumeCapabilities = append(m.VolumeCapabilities, capabilityMessage(wanted))
	}
	a, err := c.client.CreateVolume(ctx, m)
	if err != nil {
		return volume.Volume{}, c.fault(err)
	}
	return volumeOf(a.GetVolume()), nil
}

// Publish calls ControllerPublishVolume.
func (c *Client) Publish(ctx context.Context, req publish.Request) (map[string]string, error) {
	a, err := c.client.ControllerPublishVolume(ctx, &csi.ControllerPublishVolumeRequest{
		VolumeId: req.VolumeID, NodeId: req.NodeID, VolumeCapability: capabilityMessage(req.Capability), Readonly: req.ReadOnly, Secrets: req.Secrets,
	})
	if err != nil {
		return nil, c.fault(err)
	}
	return a.GetPublishContext(), nil
}

// Unpublish calls ControllerUnpublishVolume.
func (c *Client) Unpublish(ctx context.Context, volumeID, nodeID string) error {
	_, err := c.client.ControllerUnpublishVolume(ctx, &csi.ControllerUnpublishVolumeRequest{VolumeId: volumeID, NodeId: nodeID})
	return c.fault(err)
}

// Delete calls DeleteVolume.
func (c *Client) Delete(ctx context.Context, volumeID string) error {
	_, err := c.client.DeleteVolume(ctx, &csi.DeleteVolumeRequest{VolumeId: volumeID})
	return c.fault(err)
}

func volumeOf(m *csi.Volume) volume.Volume {
	return volume.Volume{ID: m.GetVolumeId(), CapacityBytes: m.GetCapacityBytes(), Context: m.GetVolumeContext()}
}

func capabilityMessage(c volume.Capability) *csi.VolumeCapability {
	m := &csi.VolumeCapability{AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_Mode(c.Mode)}}
	if c.Type == volume.Block {
		m.AccessType = &csi.VolumeCapability_Block{Block: &csi.VolumeCapability_BlockVolume{}}
		return m
	}
	m.AccessType = &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{FsType: c.FSType, MountFlags: c.MountFlags}}
	return m
}

// fault converts a gRPC status back to a fault kind or context error.
func (c *Client) fault(err error) error {
	if err == nil {
		return nil
	}
	s := status.Convert(err)
	switch s.Code() {
	case codes.Aborted:
		return fault.New(fault.Busy, "%s", s.Message()) // fault.Busy and fault.Aborted share this code
	case codes.Unavailable:
		return fault.New(fault.Unavailable, "cannot complete the call to the controller at %s: %s", c.socket, s.Message())
	case codes.DeadlineExceeded:
		return fmt.Errorf("cannot complete the call to the controller at %s: %s: %w", c.socket, s.Message(), context.DeadlineExceeded)
	case codes.Canceled:
		return fmt.Errorf("cannot complete the call to the controller at %s: %s: %w", c.socket, s.Message(), context.Canceled)
	}
	for kind, code := range codeByKind {
		if code == s.Code() {
			return fault.New(kind, "%s", s.Message())
		}
	}
	return errors.New(s.Message())
}
