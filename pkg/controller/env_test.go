package controller_test

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/export"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// env is a storage host on which services can be started one after the other.
type env struct {
	*storage.Host
	*controller.Service
	t   *testing.T
	cfg controller.Config
	// node is the state of a node service on the same host, or nil.
	node orphan.NodeState
}

const (
	driver  = "csi.tarn.example"
	parent  = storage.Parent
	nodeA   = "worker-a@192.0.2.21"
	nodeB   = "worker-b@192.0.2.22"
	address = "192.0.2.10"
)

// newEnv starts a service on a new fake host. change adjusts the configuration for this and
// every later start.
func newEnv(t *testing.T, change ...func(*controller.Config)) *env {
	t.Helper()
	h := storage.New(t)
	h.Pool.SetFresh(0)
	fake := h.ZFS()
	e := &env{Host: h, t: t, cfg: controller.Config{
		Driver: driver,
		Pools: []pool.Config{{
			Name: "tank", Parent: parent, Addresses: []netip.Addr{netip.MustParseAddr(address)}, CHAP: chap.Derived,
		}},
		RetiredPools: []string{"none", "nopool", "other"}, // the tests use these for volumes that do not exist
		MasterKey:    chap.Key(strings.Repeat("k", chap.KeySize)),
		ZFS:          fake, Host: fake, Secrets: chap.Store{Dir: h.Dir("chap")},
		Operation: 5 * time.Second, ReconcileInterval: time.Minute, LockDir: h.Dir("run"), Log: storage.Quiet(),
	}}
	for _, c := range change {
		c(&e.cfg)
	}
	e.start()
	t.Cleanup(func() { _ = e.Close() })
	return e
}

// start starts a new service on the same host without any in-memory state, as after a crash.
func (e *env) start() {
	e.t.Helper()
	if e.Service != nil {
		if err := e.Close(); err != nil {
			e.t.Fatal(err)
		}
	}
	cfg := e.cfg
	if cfg.Exporters == nil {
		cfg.Exporters = e.Exporters(storage.Quiet())
	}
	s, err := controller.New(cfg)
	if err != nil {
		e.t.Fatal(err)
	}
	e.Service = s
	if err := s.Reconcile(context.Background()); err != nil {
		e.t.Logf("first reconcile: %v", err)
	}
}

// only enables a single protocol.
func only(protocol string) func(*controller.Config) {
	return func(c *controller.Config) {
		c.Exporters = map[string]export.Exporter{protocol: nothing{}}
	}
}

func (e *env) devices() storage.Devices { return storage.Devices{Host: e.Host} }

// nothing is a no-op exporter.
type nothing struct{}

func (nothing) Ensure(context.Context, export.Volume) error   { return nil }
func (nothing) Remove(context.Context, string) error          { return nil }
func (nothing) List(context.Context) ([]export.Status, error) { return nil, nil }
func (nothing) Status(context.Context, string) (export.Status, bool, error) {
	return export.Status{}, false, nil
}
func (nothing) Ready(context.Context) error { return nil }
func (nothing) Contact(context.Context, export.Volume, export.Client) (map[string]string, error) {
	return nil, nil
}
func (nothing) Admits(export.Status, export.Grant) bool               { return false }
func (nothing) Name(uuid string) string                               { return uuid }
func (nothing) ListForeign(context.Context) ([]export.Foreign, error) { return nil, nil }
func (nothing) Run(context.Context)                                   {}

func mounted(m volume.AccessMode) volume.Capability {
	return volume.Capability{Type: volume.Mount, Mode: m}
}
func asBlock(m volume.AccessMode) volume.Capability {
	return volume.Capability{Type: volume.Block, Mode: m}
}

const gib = 1 << 30

// request returns a request for a volume of 1 GiB.
func request(name, protocol string) provision.CreateRequest {
	return provision.CreateRequest{
		Name: name, Size: volume.Range{RequiredBytes: gib},
		Capabilities: []volume.Capability{mounted(volume.SingleNodeWriter)},
		Parameters:   map[string]string{"protocol": protocol},
	}
}

func with(r provision.CreateRequest, key, value string) provision.CreateRequest {
	m := map[string]string{key: value}
	for k, v := range r.Parameters {
		if k != key {
			m[k] = v
		}
	}
	r.Parameters = m
	return r
}

func (e *env) create(r provision.CreateRequest) volume.Volume {
	e.t.Helper()
	v, err := e.Create(e.t.Context(), r)
	must(e.t, err)
	return v
}

func to(v volume.Volume, node string) publish.Request {
	return publish.Request{VolumeID: v.ID, NodeID: node, Capability: mounted(volume.SingleNodeWriter)}
}

func (e *env) publish(r publish.Request) map[string]string {
	e.t.Helper()
	info, err := e.Publish(e.t.Context(), r)
	must(e.t, err)
	return info
}

// opened lists the NFS clients and iSCSI initiators that currently have access.
func (e *env) opened() []string {
	var list []string
	for _, line := range e.Exports() {
		path, client, _ := strings.Cut(line, "\t")
		host, options, _ := strings.Cut(client, "(")
		list = append(list, path[strings.LastIndexByte(path, '/')+1:]+" "+host+" "+options[:2])
	}
	for _, line := range e.Targets() {
		_, rest, ok := strings.Cut(line, "/acls/")
		if name, end, _ := strings.Cut(rest, "/"); ok && name != "" && end == "" {
			list = append(list, name[strings.LastIndexByte(name, ':')+1:])
		}
	}
	slices.Sort(list)
	return list
}

// wantOpened checks the result of opened.
func (e *env) wantOpened(want ...string) {
	e.t.Helper()
	if got := e.opened(); !slices.Equal(got, want) {
		e.t.Errorf("open to %q, want %q", got, want)
	}
}

// datasets lists the datasets below the parent, except .tombstones and .incoming themselves.
func (e *env) datasets() []string {
	var list []string
	for _, name := range e.Pool.Names() {
		if rest, ok := strings.CutPrefix(name, parent+"/"); ok && rest != ".tombstones" && rest != ".incoming" {
			list = append(list, rest)
		}
	}
	return list
}

func (e *env) wantDatasets(want ...string) {
	e.t.Helper()
	if got := e.datasets(); !slices.Equal(got, want) {
		e.t.Errorf("datasets are %q, want %q", got, want)
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantKind fails the test unless err has the given kind and contains the words.
func wantKind(t testing.TB, err, kind error, words ...string) {
	t.Helper()
	if !errors.Is(err, kind) {
		t.Errorf("got %v, want the kind %v", err, kind)
		return
	}
	for _, w := range words {
		if !strings.Contains(err.Error(), w) {
			t.Errorf("%q does not contain %q", err, w)
		}
	}
}

// eachProtocol runs a test once per protocol, each time on a new host.
func eachProtocol(t *testing.T, test func(t *testing.T, e *env, protocol string), change ...func(*controller.Config)) {
	for _, protocol := range []string{volume.NFS, volume.ISCSI} {
		t.Run(protocol, func(t *testing.T) { test(t, newEnv(t, change...), protocol) })
	}
}
