package rig

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// Env is a storage host on which services can be started one after the other.
type Env struct {
	*storage.Host
	*controller.Service
	T *testing.T
	// Config takes effect at the next Start.
	Config controller.Config
	// Node is the state of a node service on the same host, or nil.
	Node orphan.NodeState
}

// The names and addresses that every Env uses. Address belongs to the storage host.
const (
	Driver  = "csi.tarn.example"
	Parent  = storage.Parent
	NodeA   = "worker-a@192.0.2.21"
	NodeB   = "worker-b@192.0.2.22"
	Address = "192.0.2.10"
)

// New starts a service on a new fake host. change adjusts the configuration for this and
// every later start.
func New(t *testing.T, change ...func(*controller.Config)) *Env {
	t.Helper()
	h := storage.New(t)
	h.Pool.SetFresh(0)
	fake := h.ZFS()
	e := &Env{Host: h, T: t, Config: controller.Config{
		Driver: Driver,
		Pools: []pool.Config{{
			Name: "tank", Parent: Parent, Addresses: []netip.Addr{netip.MustParseAddr(Address)}, CHAP: volume.CHAPDerived,
		}},
		RetiredPools: []string{"none", "nopool", "other"}, // the tests use these for volumes that do not exist
		MasterKey:    chap.Key(strings.Repeat("k", chap.KeySize)),
		ZFS:          fake, Host: fake, Secrets: chap.Store{Dir: h.Dir("chap")},
		Operation: time.Minute, ReconcileInterval: time.Minute, LockDir: h.Dir("run"), Log: storage.Quiet(),
	}}
	for _, c := range change {
		c(&e.Config)
	}
	e.Start()
	t.Cleanup(func() { _ = e.Close() })
	return e
}

// Start starts a new service on the same host without any in-memory state, as after a crash.
func (e *Env) Start() {
	e.T.Helper()
	if e.Service != nil {
		if err := e.Close(); err != nil {
			e.T.Fatal(err)
		}
	}
	cfg := e.Config
	if cfg.Exporters == nil {
		cfg.Exporters = e.Exporters(storage.Quiet())
	}
	s, err := controller.New(cfg)
	if err != nil {
		e.T.Fatal(err)
	}
	e.Service = s
	if err := s.Reconcile(context.Background()); err != nil && !cfg.Replicates { // a standby always fails it
		e.T.Logf("first reconcile: %v", err)
	}
}

// Only enables a single protocol.
func Only(protocol string) func(*controller.Config) {
	return func(c *controller.Config) {
		c.Exporters = map[string]export.Exporter{protocol: NopExporter{}}
	}
}

// Devices returns the block devices of the host.
func (e *Env) Devices() storage.Devices { return storage.Devices{Host: e.Host} }

// EachProtocol runs a test once per protocol, each time on a new host.
func EachProtocol(t *testing.T, test func(t *testing.T, e *Env, protocol string), change ...func(*controller.Config)) {
	for _, protocol := range []string{volume.NFS, volume.ISCSI} {
		t.Run(protocol, func(t *testing.T) { test(t, New(t, change...), protocol) })
	}
}

// PassiveService returns a second service on the same host, as a command builds one. It has no
// master key, and runs no reconcile.
func (e *Env) PassiveService() *controller.Service {
	e.T.Helper()
	cfg := e.Config
	cfg.MasterKey = nil
	if cfg.Exporters == nil {
		cfg.Exporters = e.Exporters(storage.Quiet())
	}
	s, err := controller.New(cfg)
	Must(e.T, err)
	return s
}

// SecondPool adds a second pool, whose parent may be missing.
func SecondPool(c *controller.Config) {
	p := c.Pools[0]
	p.Name, p.Parent = "other", "tank/other"
	c.Pools = append(c.Pools, p)
}

// PowerCycle drops all keys, mounts and exports, and starts a new service.
func (e *Env) PowerCycle() {
	e.T.Helper()
	Must(e.T, e.LoseExports(true))
	Must(e.T, e.LoseConfigfs(e.T.Context()))
	Must(e.T, e.Pool.Reboot(true))
	e.Start()
}
