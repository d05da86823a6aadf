package simulation

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"path"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/test/bufconn"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica"
	"github.com/tarn-csi/tarn/pkg/protect/replica/peer"
	"github.com/tarn-csi/tarn/pkg/protect/replica/served"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// link is a host's end of the replication between two hosts. Its connections stay in memory.
type link struct {
	address netip.AddrPort
	other   *link
	// listener is nil while the host is off.
	listener *bufconn.Listener
	pool     *replica.Pool
}

// pair restarts two hosts with replication. The second one must be new.
func pair(active, standby *host) {
	active.link, standby.link = &link{address: netip.MustParseAddrPort("192.0.2.1:1")}, &link{address: netip.MustParseAddrPort("192.0.2.2:1")}
	active.link.other, standby.link.other = standby.link, active.link
	for _, name := range slices.Backward(standby.Pool.Names()[1:]) { // the first round creates the parent
		rig.Must(standby.T, standby.Pool.Destroy(standby.T.Context(), name))
	}
	for _, h := range []*host{active, standby} {
		h.Config.Replicates, h.Config.Movable = true, imported{h}
		h.restart()
	}
}

// startReplication returns nil if the host has no link.
func (h *host) startReplication(ctx context.Context, background *sync.WaitGroup) *replica.Service {
	k := h.link
	if k == nil {
		return nil
	}
	service := replica.New(replica.Config{
		Driver: rig.Driver, ZFS: ownMounts{h.ZFS(), h.Dir(rig.Parent)}, Keys: h.Keys(), Devices: h.Pool, Hosts: []netip.AddrPort{k.other.address}, Log: storage.Quiet(),
		Connect: func(to netip.AddrPort) peer.Client {
			return peer.Client{Address: to.String(), TLS: &tls.Config{InsecureSkipVerify: true, CurvePreferences: cheapCurves}, Dial: k.other.dial}
		},
		Pools: []replica.PoolConfig{{Layout: h.servedPool().Layout, Served: h.served(), Standby: k.other.address, Interval: time.Hour}},
	})
	server := &peer.Server{Hosts: []netip.Addr{k.other.address.Addr()}, TLS: h.serverTLS(), Log: storage.Quiet()}
	service.Handle(server)
	var err error
	k.pool, err = service.Pool(h.pool)
	rig.Must(h.T, err)
	k.listener = bufconn.Listen(64 << 10)
	background.Go(func() {
		if err := server.Serve(ctx, listenerOf{k.listener, k.other.address}); err != nil {
			h.T.Error(err)
		}
		k.listener = nil
	})
	_ = k.pool.Measure(ctx) // it reads the role, which a new standby lacks
	return service
}

func (k *link) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	if k.listener == nil {
		return nil, unix.EHOSTUNREACH
	}
	return k.listener.DialContext(ctx)
}

// cheapCurves omits the post-quantum key exchange, because each call has its own handshake.
var cheapCurves = []tls.CurveID{tls.X25519}

func (h *host) serverTLS() *tls.Config {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	certificate, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
	rig.Must(h.T, err)
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: key}}, CurvePreferences: cheapCurves}
}

// listenerOf gives all connections the address of the one caller.
type listenerOf struct {
	net.Listener
	caller netip.AddrPort
}

func (l listenerOf) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return connOf{c, l.caller}, err
}

type connOf struct {
	net.Conn
	caller netip.AddrPort
}

func (c connOf) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.caller) }

// ownMounts keeps a standby from taking over the other host's mount point, because all fake hosts share one filesystem.
type ownMounts struct {
	storage.ZFS
	dir string
}

func (z ownMounts) SetAll(ctx context.Context, name string, list []zfs.Setting) error {
	if len(list) == 1 && list[0].Name == "mountpoint" && path.IsAbs(list[0].Value) {
		list = []zfs.Setting{{Name: "mountpoint", Value: z.dir}}
	}
	return z.ZFS.SetAll(ctx, name, list)
}

// imported is a pool.MovableHost whose pool stays imported.
type imported struct{ *host }

func (imported) ImportID(string) (string, error) { return "1", nil }

func (i imported) PoolProperty(ctx context.Context, dataset, property string) (string, error) {
	return i.Pool.PoolProperty(ctx, dataset, property)
}

func (imported) ReleasePool(context.Context, []string) error { return nil }

// servedPool reconciles by itself, because the daemon's loops do not run.
type servedPool struct{ served.Pool }

func (p servedPool) AwaitServed(ctx context.Context) error { return p.Controller.Reconcile(ctx) }

func (h *host) served() servedPool {
	return servedPool{served.Pool{
		Pool: h.servedPool(), Controller: h.Service, Directory: followers{}, ZFS: h.Pool,
		Settings:     func() map[string]string { return nil },
		FilesystemID: func(string) (string, error) { return fmt.Sprintf("%032x", 1), nil },
	}}
}

// followers is a directory whose nodes follow at once.
type followers struct{}

func (followers) Missing(context.Context, string, []string) []string    { return nil }
func (followers) Await(context.Context, string, []string) error         { return nil }
func (followers) Subscribers(string) []string                           { return []string{"worker-a", "worker-b"} }
func (followers) Objections(context.Context, string, []string) []string { return nil }
