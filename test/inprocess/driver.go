// Package inprocess runs the whole driver in the test process, without root. The services,
// exporters, gRPC servers and socket are real. The storage host and the node are strict
// fakes.
//
// These tests are the fast counterpart of test/e2e, which uses real kernels.
package inprocess

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/csi"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/nfs"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/ephemeral"
	"github.com/tarn-csi/tarn/pkg/node"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakenode"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
	"github.com/tarn-csi/tarn/test/poll"
)

// Names and addresses of the test setup.
const (
	DriverName    = "csi.tarn.example"
	NodeName      = "worker-1"
	NodeAddress   = "192.0.2.21"
	OtherNodeID   = "worker-2@192.0.2.22"
	PortalAddress = "192.0.2.10"
)

// Parts are the driver's dependencies. A test may replace them before the driver starts.
type Parts struct {
	ZFS       pool.ZFS
	Host      pool.Host
	Exporters map[string]export.Exporter
	// Pools names the pools. The first has the parent storage.Parent, and each other one needs the dataset tank/NAME.
	Pools []string
	// CHAP is the mode of the pools.
	CHAP volume.CHAPMode
	KMS  kms.Clients
	// Operation is the timeout of the controller's calls. The default is one minute.
	Operation time.Duration

	Attachers   map[string]attach.Attacher
	Mounter     node.Mounter
	Filesystems node.Filesystems
	NodeHost    node.Host

	// Pods configures ephemeral volumes, which are disabled unless it names a pool. Controller,
	// if set, wraps the in-process controller that they use.
	Pods       ephemeral.Config
	Controller func(ephemeral.Controller) ephemeral.Controller

	// Before holds interceptors that run before the driver's own.
	Before []grpc.UnaryServerInterceptor
	// Register puts the services on the server.
	Register func(*grpc.Server, *csi.Identity, *csi.Controller, *csi.Node)
}

func (p Parts) timeout() time.Duration { return cmp.Or(p.Operation, time.Minute) }

// Driver is a running driver with its fake storage host and node.
type Driver struct {
	Endpoint string
	Storage  *storage.Host
	Node     *fakenode.Node
	Volumes  *controller.Service

	t      testing.TB
	change []func(*Parts)
	log    *logrus.Logger
	socket string
	stop   func()
}

// Start starts a driver on a storage host and a node of its own, and stops it
// at the end of the test. Each change may replace parts; it is called at every
// start.
func Start(t testing.TB, change ...func(*Parts)) *Driver {
	t.Helper()
	h := storage.New(t)
	d := &Driver{
		Storage: h, Node: fakenode.NewConnected(t, h, NodeName, NodeAddress),
		t: t, change: change, log: storage.Quiet(), socket: h.Dir("csi.sock"),
	}
	d.Endpoint = "unix://" + d.socket
	d.start()
	t.Cleanup(d.Stop)
	return d
}

// Restart stops the daemon gracefully and starts a new one on the same state.
func (d *Driver) Restart() {
	d.t.Helper()
	d.Stop()
	d.start()
}

// Stop shuts the daemon down gracefully. It is idempotent.
func (d *Driver) Stop() {
	if d.stop != nil {
		d.stop()
		d.stop = nil
	}
}

// Logger returns the driver's logger. It is silent unless a test sets an output and a level.
func (d *Driver) Logger() *logrus.Logger { return d.log }

func (d *Driver) parts() Parts {
	pool := d.Storage.ZFS()
	p := Parts{
		Pools: []string{"tank"}, ZFS: pool, Host: pool, Exporters: d.Storage.Exporters(d.log), CHAP: volume.CHAPDerived,
		Attachers:   map[string]attach.Attacher{volume.NFS: fakenode.NFSClient{Node: d.Node}, volume.ISCSI: fakenode.Initiator{Node: d.Node}},
		Mounter:     d.Node,
		Filesystems: d.Node,
		NodeHost:    nodeHost{d.Node},
		Register:    csi.Register,
		Pods:        ephemeral.Config{Protocols: []string{volume.NFS, volume.ISCSI}, DefaultBytes: 64 << 20, MaxBytes: 1 << 30, MaxVolumes: 20},
		Controller:  func(c ephemeral.Controller) ephemeral.Controller { return c },
	}
	for _, change := range d.change {
		change(&p)
	}
	return p
}

// master is the key from which every CHAP password derives.
var master = chap.Key("0123456789abcdef0123456789abcdef")

type backgroundKey struct{}

// IsBackground reports whether ctx belongs to one of the controller's loops instead of a call.
func IsBackground(ctx context.Context) bool { return ctx.Value(backgroundKey{}) != nil }

func (d *Driver) start() {
	d.t.Helper()
	p := d.parts()
	var pools []pool.Config
	for _, name := range p.Pools {
		pools = append(pools, pool.Config{Name: name, Parent: "tank/" + name, Addresses: []netip.Addr{netip.MustParseAddr(PortalAddress)}, CHAP: p.CHAP})
	}
	pools[0].Parent = storage.Parent
	volumes, err := controller.New(controller.Config{
		Driver: DriverName, Pools: pools,
		MasterKey: master, Exporters: p.Exporters,
		KMS: p.KMS, ZFS: p.ZFS, Host: p.Host, Secrets: chap.Store{Dir: d.Storage.Dir("chap")},
		Operation: p.timeout(), ReconcileInterval: time.Minute, LockDir: d.Storage.Dir("run"), Log: d.log,
	})
	if err != nil {
		d.t.Fatal(err)
	}
	n, err := node.New(node.Config{
		NodeID: d.Node.ID, NodeKey: chap.NodeKey(master, d.Node.ID.Name),
		StateDir: filepath.Join(d.Storage.Dir("state"), "node"), Attachers: p.Attachers, Mounter: p.Mounter,
		Filesystems: p.Filesystems, Host: p.NodeHost, NFSOptions: nfs.Options, Log: d.log,
	})
	if err != nil {
		d.t.Fatal(err)
	}
	p.Pods.Controller, p.Pods.Node, p.Pods.Log = p.Controller(volumes), n, d.log
	p.Pods.Dir = filepath.Join(d.Storage.Dir("state"), "ephemeral")
	pods, err := ephemeral.New(p.Pods)
	if err != nil {
		d.t.Fatal(err)
	}
	d.Volumes = volumes
	identity := &csi.Identity{Name: DriverName, Version: "test", Ready: volumes.Ready}
	listener, err := net.Listen("unix", d.socket)
	if err != nil {
		d.t.Fatal(err)
	}
	server := grpc.NewServer(grpc.ChainUnaryInterceptor(append(p.Before, csi.Interceptor(d.log, p.timeout()))...))
	p.Register(server, identity, &csi.Controller{Volumes: volumes}, &csi.Node{Node: n, Ephemeral: pods})

	ctx, cancel := context.WithCancel(context.WithValue(context.Background(), backgroundKey{}, true))
	worked, served := make(chan struct{}), make(chan error, 1)
	go func() { volumes.Run(ctx); close(worked) }()
	// An injected fault may keep the driver from ever becoming ready.
	poll.Until(d.t, "the first reconcile", func() bool { return volumes.Reconciler().Last().Passes > 0 })
	go func() { served <- server.Serve(listener) }()
	d.stop = func() {
		server.GracefulStop()
		if err := <-served; err != nil && !errors.Is(err, grpc.ErrServerStopped) { // the stop can precede Serve
			d.t.Errorf("serve: %v", err)
		}
		cancel()
		<-worked
		last, end := context.WithTimeout(context.Background(), time.Minute)
		defer end()
		if err := volumes.Shutdown(last); err != nil {
			d.t.Error(err)
		}
		if err := volumes.Close(); err != nil {
			d.t.Error(err)
		}
	}
}

// nodeHost adds Usage to the fake node, which makes it a node.Host.
type nodeHost struct{ *fakenode.Node }

// Usage reports every filesystem as empty.
func (h nodeHost) Usage(ctx context.Context, path string) (node.Usage, error) {
	size, err := h.FilesystemBytes(ctx, path)
	all := node.Amount{Total: size, Available: size}
	return node.Usage{Bytes: all, Inodes: all}, err
}
