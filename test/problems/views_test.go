package problems

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/cli/hastatus"
	"github.com/tarn-csi/tarn/pkg/diagnose/check"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
	"github.com/tarn-csi/tarn/pkg/fleet/router/view"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/monitoring"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakesite"
	"github.com/tarn-csi/tarn/test/poll"

	"k8s.io/client-go/rest"
)

func TestEachViewShowsEachProblem(t *testing.T) {
	for _, r := range table {
		t.Run(cmp.Or(string(r.reason), "healthy"), func(t *testing.T) {
			s := r.sources()
			r.wantOverHTTP(t, s)
			r.wantInCheck(t, check.AddProblems(nil, examine(s).Problems(), nil))
			r.wantEvents(t, kube.Findings(examine(s)))
			if r.scope == ofPair {
				got := hastatus.Describe(s.Failover())
				if r.want(t, "tarn ha status", got.Reasons); (got.Problem == "" && len(got.Warnings) == 0) != (r.reason == "") {
					t.Errorf("tarn ha status prints %+v", got)
				}
			}
			if r.scope != local {
				t.Run("router", r.wantBehindRouter)
			}
		})
	}
}

func TestEachReasonHasARowAndALineInTheManual(t *testing.T) {
	for _, reason := range status.Reasons() {
		if !slices.ContainsFunc(table, func(r row) bool { return r.reason == reason }) || documentedAlert(t, reason) == "" {
			t.Errorf("%s lacks its row, or its alert in docs/monitoring.md", reason)
		}
	}
}

func TestOnlyAKnownStateEndsAProblem(t *testing.T) {
	full, lost := func(s *state) { s.pool.UsedBytes = 1000 }, func(s *state) { s.cluster.Votes.Witness = 0 }
	for want, changes := range map[string][]func(*state){
		"[PoolNearlyFull Recovered]":     {full, func(*state) {}},
		"[PoolNearlyFull PoolSuspended]": {full, ofPool("PoolSuspended", volume.Inaccessible)},
		"[BackupOverdue Recovered]":      {backedUp(day, 3*day), backedUp(day, 0)},
		"[ScheduleFailed Recovered]":     {func(s *state) { s.schedule = errCause }, func(*state) {}},
		"[WitnessLost Recovered]":        {lost, func(*state) {}},
		"[WitnessLost FailoverUnknown]":  {lost, func(s *state) { s.cluster.Err = errCause }},
		"[CopyDamaged]":                  {func(s *state) { s.failover.Upkeep.Damage = "the cause" }, func(s *state) { s.failover.Active = "b" }},
		"[ExportUnwanted]":               {func(s *state) { s.reconciled.Unwanted["cable"] = 1 }, func(s *state) { s.pool.Name = "" }},
		"[]":                             {func(s *state) { s.notReady, s.reconciled.Ended = errCause, time.Time{} }, func(*state) {}},
	} {
		var phases [][]kube.Finding
		for _, change := range changes {
			phases = append(phases, kube.Findings(examine(row{change: change}.sources())))
		}
		if got := fmt.Sprint(events(t, phases...)); got != want {
			t.Errorf("got the events %s, want %s", got, want)
		}
	}
}

func TestTheListDoesNotGrowWithTheVolumes(t *testing.T) {
	h := ofVolume("NotMounted", volume.Inaccessible).sources().State()
	h.Reconcile.Pools[0].Volumes = slices.Repeat(h.Reconcile.Pools[0].Volumes, 1000)
	if list := h.Problems(time.Now()); len(list) != 1 || list[0].Summary != "1000 volumes inaccessible" {
		t.Errorf("got %.300v", fmt.Sprint(list))
	}
}

func examine(s monitoring.Sources) status.Results { return s.State().Examine(time.Now()) }

func findNothing(context.Context, string, monitoring.Search) (monitoring.Matches, error) {
	return monitoring.Matches{}, nil
}

// want checks that a list has the row's reason and no other.
func (r row) want(t *testing.T, where string, reasons any) {
	t.Helper()
	if got := fmt.Sprint(reasons); got != "["+string(r.reason)+"]" {
		t.Errorf("%s shows %s, want %q", where, got, r.reason)
	}
}

func get(s monitoring.Sources, path string) string {
	metrics, w := monitoring.NewMetrics("v1"), httptest.NewRecorder()
	metrics.Register(s)
	s.Metrics = metrics.Handler()
	monitoring.Handler(s).ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w.Body.String()
}

func findAll(pattern, text string) (groups []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		groups = append(groups, m[1])
	}
	return groups
}

func (r row) wantOverHTTP(t *testing.T, s monitoring.Sources) {
	page, metrics := get(s, "/"), get(s, "/metrics")
	if got := findAll(`id="state">(.*)</p>`, page); !slices.Equal(got, []string{fmt.Sprintf(`<span class="badge %s">%s</span>`, r.severity, r.header)}) {
		t.Errorf("the header is %s, want %s: %s", got, r.severity, r.header)
	}
	r.want(t, "the page", findAll(`<small>(\w+)</small></li>`, page))
	r.want(t, "the metric", findAll(`tarn_problems\{reason="(\w+)"`, metrics))
	r.want(t, "the severity", findAll(`tarn_problems\{reason="(\w+)",severity="`+r.severity.Label()+`".*\} 1\n`, metrics))
}

// wantInCheck also checks that exactly the critical problems cause exit status 1.
func (r row) wantInCheck(t *testing.T, list []check.Finding) {
	var reasons []status.Reason
	for _, f := range list {
		reasons = append(reasons, f.Reasons...)
		if len(f.Reasons) > 0 && (f.Status == check.Fail) != (r.severity == critical) {
			t.Errorf("tarn check has the line %+v", f)
		}
	}
	r.want(t, "tarn check", reasons)
}

func (r row) wantEvents(t *testing.T, findings []kube.Finding) {
	r.want(t, "the cluster", events(t, findings))
}

// eventLog is an API server that only creates events.
type eventLog struct{ reasons []string }

func (l *eventLog) RoundTrip(r *http.Request) (*http.Response, error) {
	var event struct{ Reason string }
	err := json.NewDecoder(r.Body).Decode(&event)
	l.reasons = append(l.reasons, event.Reason)
	return &http.Response{StatusCode: http.StatusCreated, Body: io.NopCloser(strings.NewReader("{}"))}, err
}

// events returns the reasons of the events that are sent if each phase lasts a minute.
func events(t *testing.T, phases ...[]kube.Finding) []string {
	var api eventLog
	synctest.Test(t, func(t *testing.T) {
		client, err := kube.New(&rest.Config{Transport: &api}, "tarn")
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(len(phases))*time.Minute-time.Second)
		defer cancel()
		current := func() []kube.Finding { return phases[time.Since(began)/time.Minute] }
		kube.NewRecorder(kube.RecorderConfig{Pod: kube.Reference{Name: "tarn"}, API: client, Findings: current, OnSend: func(error) {}, Log: quiet.Logger()}).Run(ctx)
	})
	return api.reasons
}

// wantBehindRouter reads the host over its real listener.
func (r row) wantBehindRouter(t *testing.T) {
	site, ofHost := fakesite.New(t), r.sources()
	ofHost.Fleet = nil
	h := site.NewHost("nas", "tank")
	(&view.Source{State: ofHost, Relay: &view.Relay{}}).Handle(h.Calls)
	link.Method[any, []check.Finding]("Check").Handle(h.Calls, func(context.Context, any) ([]check.Finding, error) { return nil, nil })
	h.Start(directory.Online)

	set := hosts.New(hosts.Config{Driver: site.Config.DriverName, Routing: site.Config.Routing, Name: "router", TLS: site.Certificate(certs.Router).Client, Log: quiet.Logger()})
	p := view.NewPoller(view.Config{Hosts: set, IsLeader: always(true), Log: quiet.Logger()})
	var loops sync.WaitGroup
	t.Cleanup(func() { loops.Wait(); set.Close() })
	loops.Go(func() { set.Follow(t.Context()) })
	loops.Go(func() { p.Run(t.Context()) })
	poll.Until(t, "the router has read its host", func() bool { f := p.Fleet(); return len(f.Hosts) == 1 && len(f.Hosts[0].Pools) == 1 })

	s := monitoring.Sources{Fleet: p.Fleet, HostMetrics: p.HostMetrics, SearchHost: findNothing, Children: ofHost.Children, Log: quiet.Logger()}
	if r.reason != "" {
		r.header = "nas: " + r.header
	}
	r.wantOverHTTP(t, s)
	r.wantInCheck(t, check.New(site.Config, nil).Router(t.Context(), set))
	r.wantEvents(t, p.Findings(examine(s)))
}

// documentedAlert returns the alert that the manual names for a reason, or "".
func documentedAlert(t *testing.T, reason status.Reason) string {
	page, err := os.ReadFile("../../docs/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(findAll("(?m)^\\|[^|]*`"+string(reason)+"`[^|]*\\| `(Tarn\\w+)`", string(page)), " ")
}
