// Package ui renders the read-only views of `kubectl tarn ui`. They show more than the status page of package
// monitoring, so they must never be served on a port without authentication. All links are relative, because the
// viewer puts its token at the start of each path.
package ui

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"html/template"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/cli/ui/tunnel"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
	"github.com/tarn-csi/tarn/pkg/monitoring"
)

const (
	// pageTimeout allows for both a hung pool and a hung backup target.
	pageTimeout = 4 * time.Minute
	// daemonTimeout limits a call to the daemon in the same pod.
	daemonTimeout = 30 * time.Second
)

//go:embed views.html
var viewsHTML string

//go:embed views.css
var viewsCSS string

var templates = template.Must(template.New("").Funcs(monitoring.TemplateFuncs()).Funcs(template.FuncMap{"utc": formatTime, "join": strings.Join}).Parse(viewsHTML))

// Site has the sources of the views. The context of each function ends with the request.
type Site struct {
	// Driver and Version identify the installation.
	Driver, Version string
	// Status returns the body of the daemon's status page. Its markup is not trusted.
	Status func(context.Context, url.Values) (string, error)
	// OpenFleet is like client.OpenFleet.
	OpenFleet func(ctx context.Context, command string) (*dispatch.Fleet, error)
	// Machines is nil if the configuration has no list of hosts.
	Machines func(context.Context) ([]authority.Row, error)
}

// view is a page of the site. load sets the page's Data, unless it returns an error.
type view struct {
	template, title string
	load            func(Site, context.Context, *page) error
}

var views = map[string]view{
	"/":         {"status", "Status", Site.loadStatus},
	"/volumes":  {"volumes", "Volumes", Site.loadVolumes},
	"/volume":   {"volume", "Volume", Site.loadVolume},
	"/trash":    {"trash", "Trash", Site.loadTrash},
	"/machines": {"machines", "Machines", Site.loadMachines},
}

// page is the data for views.html.
type page struct {
	Driver, Version, Path, Title string
	Query                        url.Values
	Now                          time.Time
	// Notices has the reasons why Data is incomplete or missing.
	Notices []string
	Data    any
}

// Get returns the page for a path and query, such as "/volumes?q=shop".
func (s Site) Get(ctx context.Context, target string) tunnel.Page {
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	path, query, _ := strings.Cut(target, "?")
	if path == "/page.css" {
		return tunnel.Page{Status: http.StatusOK, Body: []byte(monitoring.StyleSheet() + viewsCSS)}
	}
	v, found := views[path]
	p := &page{Driver: s.Driver, Version: s.Version, Path: path, Title: v.title}
	if !found {
		p.Title = "Not found"
		return p.fail(http.StatusNotFound, errors.New("this page does not exist"))
	}
	var err error
	if p.Query, err = url.ParseQuery(query); err != nil {
		return p.fail(http.StatusBadRequest, err)
	}
	if err := v.load(s, ctx, p); err != nil {
		return p.fail(statusOf(err), err)
	}
	return p.render(http.StatusOK, v.template)
}

func statusOf(err error) int {
	switch fault.Kind(err) {
	case fault.NotFound:
		return http.StatusNotFound
	case fault.Invalid:
		return http.StatusBadRequest
	}
	return http.StatusServiceUnavailable
}

// openFleet adds a notice for each silent host. The error of a list would omit a host that serves no pool.
func (s Site) openFleet(ctx context.Context, p *page, command string) (*dispatch.Fleet, error) {
	fleet, err := s.OpenFleet(ctx, command)
	if err != nil {
		return nil, err
	}
	for _, h := range fleet.Hosts {
		p.notice(h.Err)
	}
	return fleet, nil
}

// notice adds each line of an error once. A line replaces the earlier lines that it quotes.
func (p *page) notice(err error) {
	if err == nil {
		return
	}
	for line := range strings.SplitSeq(err.Error(), "\n") {
		if !slices.ContainsFunc(p.Notices, func(old string) bool { return strings.HasSuffix(old, line) }) {
			p.Notices = append(slices.DeleteFunc(p.Notices, func(old string) bool { return strings.HasSuffix(line, old) }), line)
		}
	}
}

func (p *page) fail(status int, err error) tunnel.Page {
	p.notice(err)
	return p.render(status, "failure")
}

func (p *page) render(status int, name string) tunnel.Page {
	p.Now = time.Now()
	var out bytes.Buffer
	if err := templates.ExecuteTemplate(&out, name, p); err != nil {
		return tunnel.Page{Status: http.StatusInternalServerError, Body: []byte("cannot render the page: " + template.HTMLEscapeString(err.Error()))}
	}
	return tunnel.Page{Status: status, Body: out.Bytes()}
}

func formatTime(t time.Time) string {
	if t.IsZero() {
		return "unknown"
	}
	return t.UTC().Format("2006-01-02 15:04:05 UTC")
}
