package daemon

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/hostroot"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/local"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/nfs"
	"github.com/tarn-csi/tarn/pkg/datapath/local/grant"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node"
	"github.com/tarn-csi/tarn/pkg/node/tune"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// newNode builds the node service. tuner may be nil.
func newNode(c config.Config, k keys, runner *run.Runner, tuner *tune.Tuner, log logrus.FieldLogger) (*node.Service, *following, error) {
	id, err := nodeID(c)
	if err != nil {
		return nil, nil, err
	}
	attachers, err := assemble.Attachers(c, id.Name, runner)
	if err != nil {
		return nil, nil, err
	}
	cfg := node.Config{
		NodeID:        id,
		NodeKey:       k.node,
		KeySource:     k.source(),
		Secrets:       chap.Store{Dir: filepath.Join(c.RunDir, "node-chap-"+c.DriverName)},
		StateDir:      filepath.Join(c.StateDir, "node"),
		Attachers:     attachers,
		Local:         local.Attacher{Node: id.Name, Fence: assemble.Fence(c, runner, log)},
		Mounter:       newMounter(c.HostRoot, runner),
		Filesystems:   mount.NewFilesystems(runner),
		Host:          node.NewTools(runner),
		NFSOptions:    func(flags []string) []string { return nfs.HostOptions(os.DirFS("/"), flags) },
		SweepInterval: c.ReconcileInterval,
		Log:           log,
	}
	if tuner != nil {
		cfg.Tune = tuner.Tune
	}
	pools := newFollowing(c, &cfg)
	service, err := node.New(cfg)
	return service, pools, err
}

func (d *daemon) grants() grant.Store { return grant.Store{Dir: d.cfg.GrantDir()} }

// announceController lets a node service on this machine be ready without any protocol.
func (d *daemon) announceController() {
	if err := d.grants().AnnounceController(); err != nil {
		d.log.WithError(err).Warn("cannot announce the controller to this machine's node service")
	}
}

// announceNode lets a controller on this machine publish volumes locally.
func (d *daemon) announceNode(id string) {
	announcement, err := d.grants().Announce(id)
	if err != nil {
		d.log.WithError(err).Warn("cannot offer local access")
		return
	}
	d.atExit(func() { _ = announcement.Close() }) // the process is exiting
}

// nodeID returns this node's ID, which consists of its name and addresses. If no addresses
// are configured, nodeID detects them from the routes to the storage host. It drops detected
// addresses that would exceed the ID's length limit.
func nodeID(c config.Config) (volume.NodeID, error) {
	name, err := volume.NodeName(c.NodeName)
	if err != nil {
		return volume.NodeID{}, err
	}
	id := volume.NodeID{Name: name}
	for _, a := range c.NodeAddresses {
		addr, err := volume.ParseAddress(a)
		if err != nil {
			return id, err
		}
		id.Addresses = append(id.Addresses, addr)
	}
	if len(id.Addresses) == 0 {
		if id.Addresses, err = sourceAddresses(c); err != nil {
			return id, err
		}
		for len(id.Addresses) > 1 && len(id.String()) > volume.MaxNodeID {
			id.Addresses = id.Addresses[:len(id.Addresses)-1]
		}
	}
	if n := len(id.String()); n > volume.MaxNodeID {
		return id, fault.New(fault.Invalid, "the node ID %s is %d bytes long, and the limit is %d: use fewer --node-address values", id, n, volume.MaxNodeID)
	}
	return id, nil
}

// sourceAddresses returns the local addresses from which the node reaches the storage host.
// There can be several, because pools can be on different networks. The function fails only
// if the node has no route to any address of the storage host.
func sourceAddresses(c config.Config) ([]netip.Addr, error) {
	portals := slices.Clone(c.PortalHints)
	for _, p := range c.Pools {
		portals = append(portals, p.Addresses...)
	}
	if len(portals) == 0 {
		return nil, fault.New(fault.Invalid, "the node's address is unknown: set --node-address, or set --address to the storage host's address")
	}
	var list []netip.Addr
	var first error
	for _, portal := range portals {
		addr, err := sourceAddress(portal)
		if err != nil && first == nil {
			first = err
		}
		if err == nil && !slices.Contains(list, addr) {
			list = append(list, addr)
		}
	}
	if len(list) > 0 {
		return list, nil
	}
	return nil, first
}

func sourceAddress(portal string) (netip.Addr, error) {
	// Connecting a UDP socket selects a route without sending a packet.
	conn, err := net.Dial("udp", net.JoinHostPort(portal, "3260"))
	if err != nil {
		return netip.Addr{}, fmt.Errorf("cannot detect the node's address: no route to %s (%w): set --node-address", portal, err)
	}
	defer conn.Close() //nolint:errcheck // nothing was sent
	addr := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
	return volume.ParseAddress(addr.String())
}

// healthInterval is the time between two readiness checks of the node service. The Probe RPC
// returns the cached result.
const healthInterval = 30 * time.Second

// health caches the result of a slow readiness check.
type health struct {
	check     func(context.Context) error
	heartbeat *op.Heartbeat
	log       logrus.FieldLogger
	mu        sync.Mutex
	err       error
}

func newHealth(check func(context.Context) error, log logrus.FieldLogger) *health {
	return &health{check: check, log: log, heartbeat: op.NewHeartbeat("the node's readiness check", 4*healthInterval), err: fault.New(fault.Unavailable, "the node service is starting")}
}

func (h *health) last() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.err
}

func (h *health) run(ctx context.Context) {
	var logged op.LogOnce
	h.heartbeat.Run(ctx, healthInterval, func() time.Duration {
		checkCtx, cancel := context.WithTimeout(ctx, healthInterval)
		err := h.check(checkCtx)
		cancel()
		isNew := logged.IsNewError("readiness", err)
		if isNew && ctx.Err() == nil {
			h.log.WithError(err).Error("node is not ready")
		}
		h.mu.Lock()
		h.err = err
		h.mu.Unlock()
		if err != nil {
			return time.Second
		}
		return healthInterval
	})
}

// newMounter returns the node's Mounter.
func newMounter(hostRoot string, runner *run.Runner) *mount.Mounter {
	if hostroot.IsInContainer(hostRoot) {
		return mount.InContainer(runner)
	}
	return mount.New(runner)
}
