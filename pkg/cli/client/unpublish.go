package client

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"strings"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/hostroot"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/csi"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// connectTimeout limits the attempt to connect to the daemon's CSI socket.
const connectTimeout = 2 * time.Second

// Unpublish revokes a node's access to a volume and returns the node's ID. The volume can be
// given by any of its names, and the node by name or by ID. Unpublish sends the request to the running daemon. If no daemon is
// running, Unpublish locks the pool and does the work itself. With force, it kills the users of a local volume.
//
// The error is fault.NotFound if the volume does not exist or is not published to the node.
func Unpublish(ctx context.Context, c config.Config, log logrus.FieldLogger, name, node string, force bool) (string, error) {
	if !c.HasPools() {
		return "", api.NoPoolsError(c)
	}
	p, err := openPublisher(ctx, c, log)
	if err != nil {
		return "", err
	}
	id, err := unpublish(ctx, p, name, node, force)
	return id, errors.Join(err, p.Close())
}

// publisher looks up and unpublishes volumes. It is a client of the daemon if the daemon is
// running, and an in-process controller otherwise.
type publisher interface {
	// find returns the ID of the volume with the given name, and prepares for calls with that ID.
	find(ctx context.Context, name string) (string, error)
	Get(ctx context.Context, volumeID string) (volume.Volume, error)
	Unpublish(ctx context.Context, volumeID, nodeID string) error
	forceUnpublish(ctx context.Context, volumeID, nodeID string) error
	Close() error
}

type daemonPublisher struct {
	*csi.Client
	adminSocket string
}

func (d daemonPublisher) find(ctx context.Context, name string) (string, error) {
	id, err := api.FindVolume.Call(ctx, d.adminSocket, name, nil)
	if errors.Is(err, admin.ErrNotRunning) || errors.Is(err, fault.Precondition) {
		return name, nil // a daemon with other settings accepts only IDs
	}
	return id, err
}

func (d daemonPublisher) forceUnpublish(ctx context.Context, volumeID, nodeID string) error {
	_, err := api.ForceUnpublish.Call(ctx, d.adminSocket, api.Publication{VolumeID: volumeID, NodeID: nodeID}, nil)
	return err
}

type localPublisher struct{ *controller.Service }

func (l localPublisher) find(ctx context.Context, name string) (string, error) {
	id, err := l.Pools().FindVolume(ctx, name)
	if err != nil {
		return "", err
	}
	return id, l.Pools().OpenFor(ctx, id)
}

func (l localPublisher) forceUnpublish(ctx context.Context, volumeID, nodeID string) error {
	return l.Publisher().ForceUnpublish(ctx, volumeID, nodeID)
}

func unpublish(ctx context.Context, p publisher, name, node string, force bool) (string, error) {
	volumeID, err := p.find(ctx, name)
	if err != nil {
		return "", err
	}
	v, err := p.Get(ctx, volumeID)
	if err != nil {
		return "", err
	}
	id, ok := findNode(v.Nodes, node)
	if force && len(v.Nodes) == 0 { // local users can outlive the record of their publication
		name, _, _ := strings.Cut(strings.ToLower(node), "@")
		return node, p.forceUnpublish(ctx, volumeID, name+"@127.0.0.1") // only the name counts
	}
	if !ok {
		where := "it is published to no node"
		if len(v.Nodes) > 0 {
			where = "it is published to " + strings.Join(v.Nodes, ", ")
		}
		return "", fault.New(fault.NotFound, "volume %s is not published to node %s: %s", volume.Printable(volumeID), volume.Printable(node), where)
	}
	if force {
		return id, p.forceUnpublish(ctx, volumeID, id)
	}
	return id, p.Unpublish(ctx, volumeID, id)
}

// findNode searches a list of node IDs for the wanted node, which is given by name or by ID.
// It ignores the addresses in an ID, because publications are keyed by node name.
func findNode(nodes []string, want string) (string, bool) {
	name, _, _ := strings.Cut(want, "@")
	mapped, err := volume.NodeName(name)
	for _, id := range nodes {
		if have, _, _ := strings.Cut(id, "@"); have == name || err == nil && have == mapped {
			return id, true
		}
	}
	return "", false
}

// openPublisher connects to the daemon, or builds a controller if no daemon is running.
func openPublisher(ctx context.Context, c config.Config, log logrus.FieldLogger) (publisher, error) {
	path, err := c.DaemonSocket()
	if err != nil {
		return nil, err
	}
	conn, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, "unix", path)
	switch {
	case err == nil:
		socket, err := api.Socket(c)
		if err := errors.Join(err, conn.Close()); err != nil {
			return nil, err
		}
		client, err := csi.NewClient(path)
		return daemonPublisher{client, socket}, err
	case !errors.Is(err, unix.ECONNREFUSED) && !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	master, err := assemble.MasterKey(c)
	if err != nil {
		return nil, err
	}
	if err := hostroot.Enter(c.HostRoot); err != nil {
		return nil, err
	}
	volumes, err := assemble.CommandVolumes(c, master, log, false)
	return localPublisher{volumes}, err
}
