package view_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/diagnose/check"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
	"github.com/tarn-csi/tarn/pkg/fleet/router/view"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/linux/kstat"
	"github.com/tarn-csi/tarn/pkg/monitoring"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakesite"
)

type site struct {
	*fakesite.Site
	t *testing.T
	// hasLeader is true once a router has started.
	hasLeader bool
}

// host serves the pools that a test gives it.
type host struct {
	*fakesite.Host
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

func newSite(t *testing.T) *site { return &site{Site: fakesite.New(t), t: t} }

func pool(name string, volumes int) report.Pool {
	p := report.Pool{Name: name, Parent: name + "/csi", State: "ONLINE", AvailableBytes: 1 << 30}
	for i := range volumes {
		id := fmt.Sprintf("%s/pvc-%03d", name, i)
		p.Volumes = append(p.Volumes, report.Volume{Entry: report.Entry{ID: id, UUID: "uuid-" + id, Protocol: volume.NFS, Export: report.ExportNone}})
	}
	return p
}

// add starts a host whose directory reports all its pools in one state.
func (s *site) add(name string, state directory.State, pools ...report.Pool) *host {
	var names []string
	for _, p := range pools {
		names = append(names, p.Name)
	}
	h := &host{Host: s.NewHost(name, names...), pools: pools}
	sources := idle()
	sources.LastReconcile, sources.Totals = h.Last, h.totals
	sources.Rates = func(ctx context.Context, _ time.Duration) (report.Usage, error) { return h.totals(ctx), nil }
	(&view.Source{State: sources, Inventory: h.inventory, Claims: kube.NewClaimQueue(h), Relay: &view.Relay{}}).Handle(h.Calls)
	link.Method[any, []check.Finding]("Check").Handle(h.Calls, func(context.Context, any) ([]check.Finding, error) {
		return []check.Finding{{Name: "user", Status: check.OK}, {Name: "clock", Status: check.Warn}}, nil
	})
	h.Start(state)
	return h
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
	set := hosts.New(hosts.Config{Driver: s.Config.DriverName, Routing: s.Config.Routing, TLS: s.Certificate(certs.Router).Client, Log: quiet.Logger()})
	s.t.Cleanup(set.Close)
	set.Query(s.t.Context())
	return set
}

// startRouter returns a poller after its first poll. The first router leads.
func (s *site) startRouter() *view.Poller {
	unbound := func() map[string][]string { return map[string][]string{"pair": {"pvc-leaked"}} }
	isFirst := !s.hasLeader
	s.hasLeader = true
	p := view.NewPoller(view.Config{Hosts: s.query(), VolumeMetricsLimit: int(s.Config.VolumeMetricsLimit), Unbound: unbound, IsLeader: func() bool { return isFirst }, Log: quiet.Logger()})
	p.Poll(s.t.Context())
	return p
}

func findings(p *view.Poller) []kube.Finding {
	return p.Findings(monitoring.Sources{Fleet: p.Fleet}.State().Examine(time.Now()))
}

// get returns a page of a router's HTTP server.
func get(p *view.Poller, path string) string {
	sources, metrics := idle(), monitoring.NewMetrics("v1")
	sources.Fleet, sources.SearchHost, sources.Metrics = p.Fleet, p.SearchHost, metrics.Handler()
	sources.HostMetrics = p.HostMetrics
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
