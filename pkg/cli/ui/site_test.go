package ui

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
	"github.com/tarn-csi/tarn/pkg/monitoring"
)

func visit(t *testing.T, s Site, target string, status int, wanted ...string) (text string, links []string) {
	t.Helper()
	page := s.Get(t.Context(), target)
	if page.Status != status {
		t.Errorf("%s has status %d, want %d: %.300s", target, page.Status, status, page.Body)
	}
	return checkDocument(t, page.Body, wanted...)
}

func TestEachViewShowsItsData(t *testing.T) {
	s := newSite(t)
	for target, wanted := range map[string][]string{
		"/":                         {markup, "tank ONLINE", "no backup", "1 to 100 of 2000"},
		"/?q=data-001":              {"1 to 10 of 10"},
		"/volumes":                  {markup, "claims 2000 with snapshots 1600 with a backup 1500 without a backup 500 with a standby 2000", "3d ago overdue"},
		"/volumes?page=99":          {"shop/data-1999", "1901 to 2000 of 2000"},
		"/volumes?q=+DATA-0003":     {"2 snapshots no backup 4m ago", "1 to 1 of 1"},
		"/volumes?q=\"><img>":       {"No volume was found"},
		"/volume?id=shop/data-0004": {"snapshot none", "has no snapshots"},
		"/trash":                    {markup, "tank/cart", "in 3d", "held by"},
		"/trash?q=cart":             {"1 to 1 of 1"},
		"/machines":                 {markup, "storage-1 v1 tank offsite up", "holds the CA 192.0.2.10 joined"},
	} {
		t.Run(target, func(t *testing.T) { visit(t, s, target, http.StatusOK, wanted...) })
	}
}

func TestPagingKeepsTheFilterAndTheSearch(t *testing.T) {
	text, links := visit(t, newSite(t), "/volumes?backup=none&q=data-1", http.StatusOK, "1 to 100 of 250")
	if n := strings.Count(text, "no backup"); n != 100 || !slices.Contains(links, "?backup=none&page=2&q=data-1") {
		t.Errorf("%d volumes have no backup, and the last link is %s", n, links[len(links)-1])
	}
}

func TestAVolumeOffersOnlyItsOwnIntactCopies(t *testing.T) {
	s := newSite(t)
	_, links := visit(t, s, "/volumes?q=onerror", http.StatusOK)
	text, _ := visit(t, s, "/"+links[len(links)-1], http.StatusOK, "backup 2d old", "clones before-upgrade", "offsite damaged", "offsite incomplete")
	if strings.Contains(text, "unrelated") {
		t.Error(text)
	}
}

func TestAbsentHostsAreNamedOnceBesideTheData(t *testing.T) {
	s := withAbsentHosts(newSite(t))
	for target, data := range map[string]string{
		"/volumes": "readable pools 2000", "/trash": "tank/cart", "/machines": "storage-2 far unknown", "/volume?id=far/lost": "snapshot unknown backup 2d old in offsite standby copy 1h",
	} {
		text, _ := visit(t, s, target, http.StatusOK, data, "v1 incomplete", "storage-3 does not answer")
		if n := strings.Count(text, "storage-2 does not answer"); n != 1 {
			t.Errorf("%s names the silent host %d times", target, n)
		}
	}
}

func TestFailuresAreExplained(t *testing.T) {
	s := newSite(t)
	visit(t, s, "/other", http.StatusNotFound, "does not exist")
	visit(t, s, "/volume?id=other", http.StatusNotFound, "has no volume")
	visit(t, s, "/volume", http.StatusBadRequest, "names no volume")
	visit(t, s, "/volumes?q=%", http.StatusBadRequest, "invalid")
	var request context.Context
	s.Machines, s.OpenFleet = nil, func(ctx context.Context, _ string) (*dispatch.Fleet, error) {
		request = ctx
		return nil, errors.New(hostile)
	}
	visit(t, s, "/volumes", http.StatusServiceUnavailable, markup)
	visit(t, s, "/machines", http.StatusOK, markup, "no list of hosts")
	if request.Err() == nil {
		t.Error("the fleet outlives its request")
	}
}

func TestCommandsInMessagesAreCode(t *testing.T) {
	message := "run `fix " + hostile + "`"
	list := manyVolumes()[:10]
	list[0].Conditions[0].Message, list[0].Backup.PolicyError = message, message
	s := siteWith(t, list)
	s.Machines = func(context.Context) ([]authority.Row, error) {
		return []authority.Row{{Notes: []string{message}}}, errors.New(message)
	}
	for target, want := range map[string]int{"/volume?id=" + url.QueryEscape(list[0].ID): 2, "/machines": 2, "/": 3} {
		page := s.Get(t.Context(), target).Body
		text, _ := checkDocument(t, page, "fix "+markup)
		if got := strings.Count(string(page), "<code>fix "); got != want || strings.Contains(text, "`") {
			t.Errorf("%s has %d commands, want %d: %s", target, got, want, text)
		}
	}
}

func TestThePublicPortServesNoView(t *testing.T) {
	public := monitoring.Handler(daemonWith(manyVolumes()))
	for path := range views {
		w := httptest.NewRecorder()
		public.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path+"?id=shop/data-0002", nil))
		if path != "/" && w.Code != http.StatusNotFound {
			t.Errorf("%s has status %d", path, w.Code)
		}
		if _, links := checkDocument(t, regexp.MustCompile(`<footer>.*`).ReplaceAll(w.Body.Bytes(), nil)); len(links) > 1 {
			t.Errorf("%s links to more than its next page: %q", path, links)
		}
	}
}

func TestForeignMarkupFromTheSocketIsRefused(t *testing.T) {
	for _, body := range []string{
		markup, `<meta http-equiv="refresh" content="0;url=//site.example">`, `<a href="//site.example">`, `<form action="/">`, `<p onclick=x>`, `<svg><a xlink:href="x">`,
	} {
		s := Site{Status: func(context.Context, url.Values) (string, error) { return body, nil }}
		visit(t, s, "/", http.StatusServiceUnavailable, "is not allowed")
	}
}

// The template has sections that only some daemons show.
func TestAllMarkupOfTheStatusPageIsAllowed(t *testing.T) {
	source, err := os.ReadFile("../../monitoring/page.html")
	if err != nil {
		t.Fatal(err)
	}
	body := strings.ReplaceAll(regexp.MustCompile(`(?s)<header>.*</main>`).FindString(string(source)), `href="{{`, `href="?{{`)
	if checked, err := checkMarkup(regexp.MustCompile(`{{.*?}}`).ReplaceAllString(body, "")); err != nil || checked == "" {
		t.Errorf("%d bytes, %v", len(checked), err)
	}
}
