package ui

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/html"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
	"github.com/tarn-csi/tarn/pkg/monitoring"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	markup  = `</td></title><script>document.body.remove()</script><img src=x onerror=alert(2)>"'&#?`
	hostile = markup + "\x1b[31m\u202e"
)

func hoursAgo(n int) time.Time { return time.Now().Add(-time.Duration(n) * time.Hour) }

// manyVolumes returns 2,000 volumes, of which each fourth has no backup. The first two have hostile names.
func manyVolumes() []api.Volume {
	list := make([]api.Volume, 2000)
	for i := range list {
		v := &list[i]
		v.UUID = fmt.Sprintf("%08x-4c1e-4f0a-9c1b-7d5c2a10%04x", uint32(i)*2654435761, i)
		v.ID, v.Owner = "tank/pvc-"+v.UUID, volume.Owner{Namespace: "shop", Claim: fmt.Sprintf("data-%04d", i)}
		v.Protocol, v.SizeBytes, v.DataBytes, v.Export = volume.NFS, int64(i%3+1)*5<<30, 3<<30, report.ExportNone
		v.StandbyHost, v.StandbyTime = "192.0.2.11", time.Now().Add(-4*time.Minute)
		if i%4 != 3 {
			v.Backup = report.Backup{Target: "offsite", Last: hoursAgo(3), IntervalSeconds: 86400}
		}
		if i%5 != 4 {
			v.Schedule, v.RestorableSnapshots, v.LastSnapshot = "hourly=2", 2, &report.SnapshotEntry{Created: hoursAgo(1)}
		}
	}
	v := &list[0]
	v.ID, v.Owner, v.PublishedTo, v.Backup.Target = "tank/"+hostile, volume.Owner{Claim: hostile}, []string{hostile}, hostile
	v.Conditions = []volume.Condition{{Severity: volume.Degraded, Reason: report.ExportIncomplete, Message: hostile}}
	list[1].Owner = volume.Owner{Claim: strings.Repeat("W", 253)}
	list[5].Backup.Last = hoursAgo(80)
	return list
}

func answer[Request, Report, Result any](on *admin.Server, m admin.Method[Request, Report, Result], result Result) {
	m.Handle(on, func(context.Context, Request, func(Report)) (Result, error) { return result, nil })
}

// serveHost returns the socket of a fake host, so that the views read a real dispatch.Fleet.
func serveHost(t *testing.T, list []api.Volume) string {
	var names []api.Names
	for _, v := range list {
		names = append(names, api.Names{ID: v.ID, UUID: v.UUID, Owner: v.Owner})
	}
	backups := make([]backup.Row, 3)
	for i := range backups {
		b := &backups[i]
		b.UUID = list[0].UUID
		b.ID, b.Target, b.Time, b.DataBytes = fmt.Sprint(i), "offsite", hoursAgo(3+24*i), 3<<30
	}
	backups[0].Damaged, backups[1].Missing.Files = true, []string{hostile}
	var host admin.Server
	answer(&host, api.GetInfo, api.Info{Version: "v1", Pools: []string{"tank"}, Targets: []string{"offsite"}})
	answer(&host, api.ListNames, names)
	answer(&host, api.ListVolumes, list)
	answer(&host, api.ListBackups, backup.Result{Backups: backups})
	answer(&host, api.ListReplicas, []report.Replica{{Pool: "far", Role: report.RoleStandby, Synced: hoursAgo(1)}})
	answer(&host, api.ListSnapshots, []report.SnapshotEntry{
		{Volume: list[0].ID, Name: "unrelated", Kind: report.KindTarn, VolumeDeleted: true},
		{Volume: list[0].ID, Name: "unrelated", Kind: report.KindRound},
		{Volume: list[1].ID, Name: "unrelated", Kind: report.KindTarn},
		{Volume: list[0].ID, Name: hostile, Kind: report.KindForeign, Created: hoursAgo(9), DataBytes: 2 << 30},
		{Volume: list[0].ID, Name: "before-upgrade", Kind: report.KindTarn, Created: hoursAgo(1), DataBytes: 3 << 30},
	})
	answer(&host, api.ListPoolTrash, []report.TrashEntry{
		{ID: "tank/old", Owner: list[0].Owner, Held: true},
		{ID: "tank/cart", UUID: list[1].UUID, Protocol: volume.NFS, SizeBytes: 5 << 30, Deleted: hoursAgo(2), Expires: hoursAgo(-80)},
	})
	dir, err := os.MkdirTemp("", "tarn") // t.TempDir can exceed the length limit of a socket path
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	listener, err := net.Listen("unix", dir+"/admin.sock")
	if err != nil {
		t.Fatal(err)
	}
	server := host.HTTP(t.Context())
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return listener.Addr().String()
}

func daemonWith(list []api.Volume) monitoring.Sources {
	pool := report.Pool{Name: "tank", Parent: "tank/csi", State: "ONLINE", UsedBytes: 6 << 40, AvailableBytes: 9 << 40}
	for _, v := range list {
		pool.Volumes = append(pool.Volumes, report.Volume{Entry: v.Entry})
	}
	return monitoring.Sources{
		Driver: "io.github.tarn-csi", Version: "v1", Mode: "controller", Log: quiet.Logger(), Metrics: monitoring.NewMetrics("v1").Handler(),
		Children:      func() []run.Child { return nil },
		LastReconcile: func() report.Reconcile { return report.Reconcile{Ended: time.Now(), Pools: []report.Pool{pool}} },
	}
}

func newSite(t *testing.T) Site { return siteWith(t, manyVolumes()) }

func siteWith(t *testing.T, list []api.Volume) Site {
	socket, daemon := serveHost(t, list), daemonWith(list)
	return Site{
		Driver: daemon.Driver, Version: daemon.Version, Status: monitoring.PageBody(daemon),
		OpenFleet: func(ctx context.Context, _ string) (*dispatch.Fleet, error) {
			return dispatch.OpenLocal(ctx, "storage-1", socket)
		},
		Machines: func(context.Context) ([]authority.Row, error) {
			return []authority.Row{
				{Name: "storage-1", Role: "host", Address: "192.0.2.10", State: authority.Joined, HoldsCA: true},
				{Name: hostile, Role: "host", State: authority.Outdated, Notes: []string{hostile}},
			}, nil
		},
	}
}

// withAbsentHosts adds a silent host with the pool "far", and an older host without a pool.
func withAbsentHosts(s Site) Site {
	open := s.OpenFleet
	s.OpenFleet = func(ctx context.Context, command string) (*dispatch.Fleet, error) {
		f, err := open(ctx, command)
		f.Pools, f.Hosts = []string{"tank", "far"}, append(f.Hosts,
			&dispatch.Host{Name: "storage-2", Served: []string{"far"}, Err: errors.New("host storage-2 does not answer")},
			&dispatch.Host{Name: "storage-3", Err: errors.New("host storage-3 does not answer")})
		return f, err
	}
	return s
}

// checkDocument fails if a page has injected markup, or lacks a wanted text. It returns the text and the links.
func checkDocument(t *testing.T, page []byte, wanted ...string) (text string, links []string) {
	t.Helper()
	root, err := html.Parse(strings.NewReader(string(page)))
	if err != nil {
		t.Fatal(err)
	}
	var words []string
	for n := range root.Descendants() {
		if n.Type == html.TextNode {
			words = append(words, strings.Fields(n.Data)...)
		} else if n.Data == "script" || n.Data == "img" {
			t.Errorf("the page has a <%s>", n.Data)
		}
		for _, a := range n.Attr {
			if a.Key == "href" {
				links = append(links, a.Val)
			}
			if strings.HasPrefix(a.Key, "on") || (a.Key == "href" || a.Key == "action") && strings.HasPrefix(a.Val, "/") {
				t.Errorf("<%s> has %s=%q", n.Data, a.Key, a.Val)
			}
		}
	}
	text = strings.Join(words, " ")
	if strings.ContainsAny(text, "\x1b\u202e") {
		t.Error("the page has control characters")
	}
	for _, part := range wanted {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from %.1500q", part, text)
		}
	}
	return text, links
}
