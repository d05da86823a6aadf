package replica_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	logtest "github.com/sirupsen/logrus/hooks/test"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica"
	"github.com/tarn-csi/tarn/pkg/protect/replica/peer"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakeca"
	"github.com/tarn-csi/tarn/test/fake/fakestream"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// This file builds hosts that run the service on a fake or a real ZFS pool, with a fake controller.

// storage is a ZFS pool.
type storage interface {
	replica.ZFS
	Clone(ctx context.Context, snapshot string, s zfs.Spec) error
	ChangeKey(ctx context.Context, root string, key []byte) error
	Write(dataset, data string)
	Read(dataset string) string
	Hold(snapshot string)
	Bookmark(snapshot, name string)
	Checkpoint() (rewind func())
}

// host implements replica.ZFS, replica.Keys and replica.Served.
type host struct {
	storage
	t       *testing.T
	service *replica.Service
	pool    *replica.Pool
	parent  string
	ca      *fakeca.CA
	// certRole is the role in the certificate of the next start, if that is not a host's.
	certRole string
	tls      *certs.Source
	address  netip.AddrPort
	// other is the host's standby or sender. third can be nil.
	other, third *host
	// configure changes the settings of the next start. It can be nil.
	configure func(*replica.Config)
	log       *logtest.Hook
	// reimports counts the imports of the ZFS pool, and changesLeft the changes until the daemon is killed.
	reimports, changesLeft atomic.Int64
	// purpose is the room.Purpose of the last round.
	purpose atomic.Int64
	// pressure is nil if the pool has its headroom.
	pressure atomic.Pointer[room.Pressure]
	// stop ends the daemon.
	stop func()

	// listener is the real address of the daemon.
	listener atomic.Value
	// isOff makes the host silent. The others describe the controller and the KMS.
	isOff, isDrained, isWithdrawn, hasNoKMS atomic.Bool
	// onDrain runs before a drain, and whileDrained before the final round.
	onDrain, whileDrained func()
	// admit can refuse the space for a stream. It can be nil.
	admit   func(bytes int64) error
	silence time.Duration
	// password is the digest of all stored credentials.
	password string
	// isFiltered makes the host silent, but lets it call the other.
	isFiltered atomic.Bool
	// alter changes the streams that the host sends.
	alter             func(zfs.SendSpec, io.Reader) io.Reader
	onSend            func(context.Context)
	withdrawal        error
	masterKey         string
	nodes, objections []string
	bytesPerSecond    int64

	keyLock sync.RWMutex
	mu      sync.Mutex
	sent    []zfs.SendSpec
	pinned  []string
}

// newHosts returns a host with an empty pool, and a host without its parent. Each is the other's standby.
func newHosts(t *testing.T, first, second storage, firstParent, secondParent string) (a, b *host) {
	ca := fakeca.New(t)
	a = &host{storage: first, parent: firstParent, address: netip.MustParseAddrPort("192.0.2.1:1")}
	b = &host{storage: second, parent: secondParent, address: netip.MustParseAddrPort("192.0.2.3:1"), other: a}
	a.other = b
	for _, h := range []*host{a, b} {
		h.t, h.ca, h.nodes = t, ca, []string{"node-1"}
		h.stop, h.onDrain, h.whileDrained = func() {}, func() {}, func() {}
		h.start()
		t.Cleanup(func() { h.stop() })
	}
	a.must(a.Create(t.Context(), zfs.Spec{Name: a.parent, Properties: settings("tarn:driver=" + rig.Driver + " atime=off")}))
	a.must(a.Create(t.Context(), record.ContainerSpec(a.child(record.TombstoneDir))))
	a.must(a.Create(t.Context(), record.ContainerSpec(a.child(record.IncomingDir))))
	return a, b
}

func newFakeHosts(t *testing.T) (a, b *host) {
	return newHosts(t, fakestream.New("tank"), fakestream.New("vault"), "tank/csi", "vault/copy")
}

// addThird returns a host without its parent, which h and its other host can call.
func (h *host) addThird() *host {
	c := &host{storage: fakestream.New("far"), t: h.t, parent: "far/csi", ca: h.ca, address: netip.MustParseAddrPort("192.0.2.4:1"), other: h, third: h.other}
	c.stop, c.onDrain, c.whileDrained = func() {}, func() {}, func() {}
	h.third, h.other.third = c, c
	for _, each := range []*host{h, h.other, c} {
		each.start()
	}
	h.t.Cleanup(func() { c.stop() })
	return c
}

// swapPeers makes the third host the standby.
func (h *host) swapPeers() {
	h.other, h.third = h.third, h.other
	h.start()
}

func (h *host) ReleaseDevice(context.Context, string) error {
	if _, isFake := h.storage.(*fakestream.Pool); isFake {
		return errors.New("a device is stacked on it")
	}
	return nil
}

func (h *host) Users(context.Context, string) ([]string, error) {
	return []string{"device md127"}, nil
}

func (h *host) fake() *fakestream.Pool { return h.storage.(*fakestream.Pool) }

// start starts the daemon without any state in memory.
func (h *host) start() {
	h.stop()
	source := h.ca.Source(cmp.Or(h.certRole, certs.Host), "host", h.address.Addr().String())
	h.tls = source
	peers, addresses := map[string]*host{}, []netip.AddrPort{}
	for _, to := range []*host{h.third, h.other} {
		if to != nil {
			peers[to.address.String()], addresses = to, append(addresses, to.address)
		}
	}
	log, hook := logtest.NewNullLogger()
	h.log = hook
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		to := peers[address]
		if to.isOff.Load() || to.isFiltered.Load() || h.isOff.Load() {
			return nil, unix.EHOSTUNREACH
		}
		if address := to.listener.Load().(string); address != "" {
			return new(net.Dialer).DialContext(ctx, network, address)
		}
		return nil, unix.ECONNREFUSED
	}
	cfg := replica.Config{
		Driver: rig.Driver, ZFS: h, Keys: h, Devices: h, Hosts: addresses, BytesPerSecond: h.bytesPerSecond, Silence: h.silence, Log: log,
		Connect: func(to netip.AddrPort) peer.Client {
			return peer.Client{Address: to.String(), TLS: source.Client(to.String()), Dial: dial}
		},
		Pools: []replica.PoolConfig{{Layout: record.Layout{Name: "tank", Parent: h.parent}, Served: h, Standby: h.other.address, Interval: time.Second}},
	}
	if h.configure != nil {
		h.configure(&cfg)
	}
	service := replica.New(cfg)
	server := &peer.Server{Hosts: []netip.Addr{netip.MustParseAddr("127.0.0.1")}, TLS: source.HostServer(), Log: quiet.Logger()}
	service.Handle(server)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	h.must(err)
	h.service = service
	h.pool, err = service.Pool("tank")
	h.must(err)
	h.listener.Store(l.Addr().String())
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- server.Serve(ctx, l) }()
	h.stop = sync.OnceFunc(func() {
		h.listener.Store("")
		cancel()
		h.must(<-ended)
	})
	h.isOff.Store(false)
}

func (h *host) must(err error) {
	h.t.Helper()
	rig.Must(h.t, err)
}

func (h *host) Send(ctx context.Context, s zfs.SendSpec, consume func(io.Reader) error) error {
	h.mu.Lock()
	h.sent = append(h.sent, s)
	h.mu.Unlock()
	if h.onSend != nil {
		h.onSend(ctx)
	}
	return h.storage.Send(ctx, s, func(r io.Reader) error {
		if h.alter != nil {
			r = h.alter(s, r)
		}
		return consume(r)
	})
}

func (h *host) Share(context.Context, string) (func(), error) {
	h.keyLock.RLock()
	return h.keyLock.RUnlock, nil
}

func (h *host) WriteRecord(ctx context.Context, d zfs.Dataset, k record.Key) error {
	list, err := k.Settings()
	return errors.Join(err, h.SetAll(ctx, d.Name, list))
}

// TryKeys stands for a KMS that does not encrypt.
func (h *host) TryKeys(ctx context.Context, root string, k record.Key, try func(context.Context, string, []byte) error) error {
	if h.hasNoKMS.Load() {
		return fault.New(fault.Unavailable, "the KMS is down")
	}
	for _, w := range k.WrappedKeys() {
		if err := try(ctx, root, w.Ciphertext); !errors.Is(err, zfs.ErrWrongKey) {
			return err
		}
	}
	return k.Current.WrongKeyError()
}

func (h *host) ImportID(context.Context) (string, error) { return fmt.Sprint(h.reimports.Load()), nil }

func (h *host) Identity() map[string]string { return map[string]string{"master key": h.masterKey} }

func (h *host) WithMarkLock(ctx context.Context, write func(context.Context) error) error {
	return write(context.WithValue(ctx, markLockKey{}, true))
}

// markLockKey is in the context of the calls within WithMarkLock.
type markLockKey struct{}

func (h *host) SetRole(r record.Role) {
	if !r.IsStandby {
		h.isWithdrawn.Store(false)
	}
}

func (h *host) StoreFilesystemID(ctx context.Context, component string) error {
	d, err := h.Get(ctx, h.child(component))
	if err != nil || h.isDrained.Load() {
		return cmp.Or(err, errors.New("the pool is drained"))
	}
	return h.SetAll(ctx, d.Name, []zfs.Setting{record.FilesystemIDSetting(volume.NewUUID(), record.UUIDOf(d))})
}

func (h *host) PinSnapshots(names []string) { h.pinned = names }

func (h *host) TakeSnapshots(ctx context.Context, z room.Snapshotter, why room.Purpose, datasets []zfs.Dataset, name string) (map[string]error, error) {
	h.purpose.Store(int64(why))
	var names []string
	for _, d := range datasets {
		names = append(names, d.Name+"@"+name)
	}
	return z.SnapshotEach(ctx, names)
}

func (h *host) WithRoom(ctx context.Context, bytes int64, write func(context.Context) error) error {
	if h.admit != nil {
		if err := h.admit(bytes); err != nil {
			return err
		}
	}
	return write(ctx)
}

func (h *host) WhileDrained(ctx context.Context, _ func(string), fn func(context.Context) error) error {
	h.onDrain()
	h.isDrained.Store(true)
	defer h.isDrained.Store(false)
	h.whileDrained()
	return fn(ctx)
}

func (h *host) Withdraw(context.Context) error {
	h.isWithdrawn.Store(true)
	return h.withdrawal
}

func (h *host) CheckReady(context.Context, []*record.Volume) error { return nil }

func (h *host) AwaitServed(context.Context) error { return nil }

func (h *host) Subscribers() []string { return h.nodes }

func (h *host) Objections(context.Context, []string) []string { return h.objections }

func (h *host) Announce(context.Context) error { return nil }
