package view_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/diagnose/check"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/fleet/router/view"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
	"github.com/tarn-csi/tarn/test/poll"
)

// troubled returns a site with a healthy pair, a pair with a suspended pool, a conflict and a dead host.
func troubled(t *testing.T) (s *site, active, dead *host) {
	s = newSite(t)
	pair, suspended := pool("pair", 2), pool("stuck", 3)
	pair.Volumes[0].Conditions = []volume.Condition{{Severity: volume.Inaccessible, Reason: report.NotMounted, Message: "not mounted"}}
	suspended.State, suspended.Err = "SUSPENDED", errors.New("reconnect its disks")
	suspended.Condition = &volume.Condition{Severity: volume.Inaccessible, Reason: report.PoolSuspended}
	active = s.add("active", directory.Online, pair, pool("twice", 1))
	s.add("former", directory.Exported, pair, suspended) // its last reconcile is older than the move
	s.add("broken", directory.Suspended, suspended)
	s.add("rival", directory.Online, pool("twice", 1), pool("tank", 1))
	dead = s.add("dead", directory.Online, pool("gone", 1))
	dead.Stop()
	return s, active, dead
}

func TestCommandsShowEachPoolOnceAndNameTheRest(t *testing.T) {
	s, _, dead := troubled(t)
	slow := pool("slow", 0)
	slow.Unlisted = errors.New("too slow")
	s.add("busy", directory.Online, slow, pool("fast", 1))
	r := view.NewReader(s.query())
	list, listErr := r.Inventory(t.Context())
	u, err := r.Rates(t.Context(), time.Millisecond)
	must(t, err)
	if len(list) != 4 || list[0].ID != "fast/pvc-000" || len(list[1].Conditions) != 1 || len(u.Volumes) != 4 || u.Volumes[0].Totals == nil || u.Volumes[0].Reads != 7 {
		t.Errorf("got %+v and %+v", list, u)
	}
	wantCount(t, listErr, 1, `host busy: cannot list pool "slow": too slow`)
	for _, err := range []error{listErr, u.Err} {
		wantCount(t, err, 1, "suspended on broken", "both serve it", `"gone"`, "at "+dead.Address)
	}
}

func TestAHungHostDelaysOnlyUntilTheTimeout(t *testing.T) {
	s := newSite(t)
	s.add("a", directory.Online, pool("tank", 1))
	hung := s.add("b", directory.Online, pool("other", 1))
	r := view.NewReader(s.query())
	r.Fleet(t.Context()) // connects
	r.SetTimeout(time.Second)
	hung.mu.Lock()
	defer hung.mu.Unlock()
	ctx, cancel := context.WithTimeout(t.Context(), poll.DefaultLimit)
	defer cancel()
	for _, read := range []func() string{
		func() string { return fmt.Sprint(r.Inventory(ctx)) }, func() string { return fmt.Sprint(r.Rates(ctx, 0)) }, func() string { return fmt.Sprint(r.Fleet(ctx)) },
	} {
		var text string
		// On a busy machine, the healthy host can miss the timeout too.
		poll.Until(t, "the healthy host answers", func() bool { text = read(); return strings.Contains(text, "tank/") })
		wantCount(t, text, 1, "there is no answer")
	}
	must(t, ctx.Err())
}

func TestOneOfTwoRoutersExportsTheMetricsOfTheHosts(t *testing.T) {
	s, active, dead := troubled(t)
	s.Config.VolumeMetricsLimit = 5
	both := get(s.startRouter(), "/metrics") + get(s.startRouter(), "/metrics")
	wantCount(t, both, 1, `tarn_pool_usable{pool="pair"`, `tarn_pool_usable{pool="stuck"`, `tarn_volume_used_bytes{claim="",namespace="",pool="pair"`,
		`tarn_volumes{pool="pair",protocol="nfs",storage_host="`+active.Address+`"} 2`)
	wantCount(t, both, 2, "# TYPE tarn_ready ", `tarn_router_host_up{storage_host="`+dead.Address+`"} 0`, `tarn_router_unbound_placements{pool="pair"} 1`,
		`{pool="pair",status="located"} 1`, `{pool="stuck",status="nowhere"} 1`, `{pool="gone",status="unknown"} 1`, `{pool="twice",status="conflict"} 1`)
	wantCount(t, both, 0, `tarn_pool_usable{pool="twice"`)
}

func TestOneOfTwoRoutersSendsTheEvents(t *testing.T) {
	s, active, _ := troubled(t)
	first, second := s.startRouter(), s.startRouter()
	both := append(findings(first), findings(second)...)
	wantCount(t, both, 1, "false HostNotAnswering", "false PoolClaimedTwice", "false PlacementUnbound", "pvc-leaked", report.PoolSuspended, "false "+report.NotMounted)
	wantCount(t, both, 2, "PoolNotServed")

	active.Stop()
	first.Poll(t.Context())
	if !slices.ContainsFunc(findings(first), func(f kube.Finding) bool { return f.Reason == report.NotMounted && f.Unknown }) {
		t.Error("the problem of a silent host is not kept as unknown")
	}
}

func TestThePageCoversAllHosts(t *testing.T) {
	s, _, dead := troubled(t)
	s.startRouter()
	page := get(s.startRouter(), "/")
	wantCount(t, page, 1, "pair/csi on active", "stuck/csi on broken", "SUSPENDED", "reconnect its disks", "tank/pvc-000", "active: 1 volume inaccessible", "pvc-leaked",
		"pool twice claimed twice", "1 to 6 of 6", "do not answer: "+dead.Address)
	wantCount(t, page, 6, "7.0 ops/s")
}

func TestPagesOfVolumesSpanHosts(t *testing.T) {
	s := newSite(t)
	names := []string{"a", "b", "c"}
	for _, name := range names {
		s.add(name, directory.Online, pool(name, 70))
	}
	p := s.startRouter()
	pages := get(p, "/") + get(p, "/?page=2") + get(p, "/?page=9")
	for _, name := range names {
		for _, v := range pool(name, 70).Volumes {
			wantCount(t, pages, 1, v.ID)
		}
	}
	wantCount(t, get(p, "/?page=2"), 100, "/pvc-")
	wantCount(t, get(p, "/?q=PVC-069"), 1, "1 to 3 of 3 that match, of 210", "c/pvc-069")
}

// boundVolume is an API server in which tank/pvc-000 is bound to the claim shop/data.
func boundVolume(w http.ResponseWriter, _ *http.Request) {
	fmt.Fprintf(w, `{"status": {"phase": "Bound"}, "spec": {"claimRef": {"namespace": "shop", "name": "data"},
		"csi": {"driver": %q, "volumeHandle": "tank/pvc-000"}}}`, config.DefaultDriverName)
}

func TestTheLeadingRouterUpdatesTheClaims(t *testing.T) {
	s := newSite(t)
	h := s.add("a", directory.Online, pool("tank", 2))
	first, second := s.startRouter(), s.startRouter()
	api, err := kube.OpenAccount(fakekube.Serve(t, http.HandlerFunc(boundVolume)))
	must(t, err)
	for updates, p := range []*view.Poller{second, first} {
		must(t, p.UpdateClaims(t.Context(), api))
		h.mu.Lock()
		wantCount(t, h.recorded, updates, "uuid-", "uuid-tank/pvc-000 shop data")
		h.mu.Unlock()
	}
}

func TestCheckCoversAllHosts(t *testing.T) {
	s, active, dead := troubled(t)
	s.Config.Instance = "another"
	odd := s.add("odd", directory.Online, pool("odd", 0), pool("retired", 0), pool("unused", 0))
	s.Config.Instance, s.Config.RetiredPools = config.Default().Instance, []string{"retired"}
	s.Config.Routing.Pools = s.Config.Routing.Pools[:len(s.Config.Routing.Pools)-2]
	found := check.New(s.Config, nil).Router(t.Context(), s.query())
	wantCount(t, found, 1, dead.Address+" FAIL", active.Address+" OK active answers with version v1, and passes 1 of 3", active.Address+": clock WARN",
		"{pool pair OK is served by active", "{pool stuck FAIL", "{pool twice FAIL", "{pool gone FAIL", "hosts of pool pair OK",
		odd.Address+`: settings FAIL instance is "another"`, "pool retired is retired", "does not use pool unused")
	wantCount(t, found, 3, ": settings")
}
