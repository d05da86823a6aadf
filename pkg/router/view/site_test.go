package view_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/command/check"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/server"
	"github.com/tarn-csi/tarn/pkg/kstat"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/monitoring"
	"github.com/tarn-csi/tarn/pkg/router/hosts"
	"github.com/tarn-csi/tarn/pkg/router/link"
	"github.com/tarn-csi/tarn/pkg/router/view"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// site has storage hosts with real listeners on loopback, and the configuration of their router.
type site struct {
	t                  *testing.T
	cfg                config.Config
	hostTLS, routerTLS *certs.Source
}

// host serves the pools that a test gives it.
type host struct {
	address string
	stop    func()
	// Calls hang while mu is locked.
	mu       sync.Mutex
	pools    []report.Pool
	recorded []report.Binding
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newSite(t *testing.T) *site {
	dir := t.TempDir()
	must(t, certs.Create(dir, nil))
	open := func(role string) *certs.Source {
		files, err := certs.Open(filepath.Join(dir, role), quiet.Logger())
		must(t, err)
		t.Cleanup(func() { files.Close() })
		return files
	}
	s := &site{t, config.Default(), open(certs.HostDir), open(certs.RouterDir)}
	s.cfg.Mode = config.Router
	return s
}

func pool(name string, volumes int) report.Pool {
	p := report.Pool{Name: name, Parent: name + "/csi", State: "ONLINE", AvailableBytes: 1 << 30}
	for i := range volumes {
		id := fmt.Sprintf("%s/pvc-%03d", name, i)
		p.Volumes = append(p.Volumes, report.Volume{Entry: report.Entry{ID: id, UUID: "uuid-" + id, Protocol: volume.NFS, Export: report.ExportNone}})
	}
	return p
}

func (s *site) listen() net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(s.t, err)
	return l
}

// add starts a host whose directory reports all its pools in one state.
func (s *site) add(name string, state directory.State, pools ...report.Pool) *host {
	forNodes, forRouters := s.listen(), s.listen()
	h := &host{address: forNodes.Addr().String(), pools: pools}
	var reports []directory.Report
	for _, p := range pools {
		reports = append(reports, directory.Report{
			Key: directory.Key{Pool: p.Name, Protocol: volume.NFS}, State: state, Host: name, Addresses: []string{h.address},
			Identity: s.cfg.Identity(config.Pool{}, nil), RouterPort: forRouters.Addr().(*net.TCPAddr).AddrPort().Port(),
		})
		routed := s.routed(p.Name)
		routed.Hosts = append(routed.Hosts, h.address)
	}
	announcer, calls := server.New(quiet.Logger()), link.NewServer(s.hostTLS.RouterServer(), quiet.Logger())
	must(s.t, announcer.Publish(reports))
	sources := idle()
	sources.LastReconcile, sources.Totals = h.Last, h.totals
	sources.Rates = func(ctx context.Context, _ time.Duration) (report.Usage, error) { return h.totals(ctx), nil }
	(&view.Source{State: sources, Inventory: h.inventory, Claims: kube.NewClaimQueue(h), Election: &view.Election{}}).Handle(calls)
	link.Method[any, []check.Finding]("Check").Handle(calls, func(context.Context, any) ([]check.Finding, error) {
		return []check.Finding{{Name: "user", Status: check.OK}, {Name: "clock", Status: check.Warn}}, nil
	})
	ctx, cancel := context.WithCancel(s.t.Context())
	var serving sync.WaitGroup
	serving.Go(func() { announcer.Serve(ctx, forNodes, s.hostTLS.Server()) })
	serving.Go(func() { calls.Serve(forRouters) })
	h.stop = func() { cancel(); calls.Stop(); serving.Wait() }
	s.t.Cleanup(h.stop)
	return h
}

// routed returns the router's settings of a pool, which it adds if necessary.
func (s *site) routed(name string) *config.RoutedPool {
	list := &s.cfg.Routing.Pools
	if i := slices.IndexFunc(*list, func(p config.RoutedPool) bool { return p.Name == name }); i >= 0 {
		return &(*list)[i]
	}
	*list = append(*list, config.RoutedPool{Name: name})
	return &(*list)[len(*list)-1]
}

func idle() monitoring.Sources {
	fine := func() error { return nil }
	return monitoring.Sources{Version: "v1", Ready: fine, Stuck: fine, Children: func() []run.Child { return nil }, Log: quiet.Logger()}
}

func (h *host) Last() report.Reconcile {
	h.mu.Lock()
	defer h.mu.Unlock()
	return report.Reconcile{Ended: time.Now(), Pools: h.pools}
}

func (h *host) RecordClaim(_ context.Context, b report.Binding) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.recorded = append(h.recorded, b)
	return nil
}

func (h *host) inventory(_ context.Context, name string) (list []report.Entry, _ error) {
	pools := h.Last().Pools
	p := pools[slices.IndexFunc(pools, func(p report.Pool) bool { return p.Name == name })]
	for _, v := range p.Volumes {
		list = append(list, v.Entry)
	}
	return list, p.Unlisted
}

func (h *host) totals(context.Context) (u report.Usage) {
	for _, p := range h.Last().Pools {
		for _, v := range p.Volumes {
			u.Volumes = append(u.Volumes, report.VolumeUsage{ID: v.ID, UUID: v.UUID, Rates: report.Rates{Reads: 7}, Totals: &kstat.IO{}})
		}
	}
	return u
}

func (s *site) query() *hosts.Set {
	set := hosts.New(hosts.Config{Driver: s.cfg.DriverName, Routing: s.cfg.Routing, TLS: s.routerTLS.Client, Log: quiet.Logger()})
	s.t.Cleanup(set.Close)
	set.Query(s.t.Context())
	return set
}

// startRouter returns a poller after its first poll.
func (s *site) startRouter() *view.Poller {
	unbound := func() map[string][]string { return map[string][]string{"pair": {"pvc-leaked"}} }
	p := view.NewPoller(view.Config{Hosts: s.query(), VolumeMetricsLimit: int(s.cfg.VolumeMetricsLimit), Unbound: unbound, Log: quiet.Logger()})
	p.Poll(s.t.Context())
	return p
}

// get returns a page of a router's HTTP server.
func get(p *view.Poller, path string) string {
	sources, metrics := idle(), monitoring.NewMetrics("v1")
	sources.Fleet, sources.SearchHost, sources.Metrics = p.Fleet, p.SearchHost, metrics.Handler()
	metrics.Register(sources)
	w := httptest.NewRecorder()
	monitoring.Handler(sources).ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	parts := strings.Split(w.Body.String(), "</head>")
	return parts[len(parts)-1]
}

// wantCount checks how often each part occurs in a text or an error.
func wantCount(t *testing.T, text any, n int, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if got := strings.Count(fmt.Sprint(text), part); got != n {
			t.Errorf("%q occurs %d times, want %d, in:\n%.3000v", part, got, n, text)
		}
	}
}
