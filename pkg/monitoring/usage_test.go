package monitoring

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/kstat"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// usageOf returns the same usage for each volume. The last volume is the oldest.
func usageOf(list ...report.Volume) report.Usage {
	u := report.Usage{Seconds: 30, Listed: time.Now().Add(-10 * time.Second)}
	for i, v := range list {
		u.Volumes = append(u.Volumes, report.VolumeUsage{
			ID: v.ID, UUID: v.UUID, Owner: v.Owner, Created: time.Unix(int64(-i), 0), UsedBytes: 5 << 20, SnapshotBytes: 6,
			Totals: &kstat.IO{Reads: 1, Writes: 2, ReadBytes: 3, WrittenBytes: 4}, Rates: report.Rates{Reads: 1, Writes: 2.5, ReadBytes: 3 << 10, WrittenBytes: 4 << 20},
		})
	}
	return u
}

func scrapeWith(t *testing.T, s Sources, limit int, u report.Usage) map[string]float64 {
	t.Helper()
	s.VolumeMetricsLimit, s.Totals = limit, func(context.Context) report.Usage { return u }
	m := NewMetrics("v1")
	m.Register(s)
	return samples(t, m)
}

func TestMetricsOfOneVolume(t *testing.T) {
	v := pageSeen("a")
	v.Owner = volume.Owner{Namespace: "shop", Claim: "data"}
	u := usageOf(v, v, pageSeen("locked")) // a listing can repeat an ID
	u.Volumes[2].Totals, u.Err = nil, errors.New("pool b is suspended")
	const labels, locked = " claim=data namespace=shop pool=tank volume=tank/a", " claim= namespace= pool=tank volume=tank/locked"
	got := scrapeWith(t, sources(), 10, u)
	want(t, got, map[string]float64{
		"tarn_volume_reads_total" + labels: 1, "tarn_volume_writes_total" + labels: 2, "tarn_volume_read_bytes_total" + labels: 3, "tarn_volume_written_bytes_total" + labels: 4,
		"tarn_volume_used_bytes" + labels: 5 << 20, "tarn_volume_snapshot_bytes" + labels: 6, "tarn_volume_used_bytes" + locked: 5 << 20,
		"tarn_volume_metrics_omitted": 0, "tarn_volume_metrics_current": 0,
	})
	if _, found := got["tarn_volume_reads_total"+locked]; found {
		t.Error("a volume without counters has a counter")
	}
}

func TestTheLimitKeepsPublishedAndOldVolumes(t *testing.T) {
	list := []report.Volume{pageSeen("a"), pageSeen("b"), pageSeen("c"), pageSeen("d")}
	list[2].PublishedTo, list[3].PublishedTo = nil, nil
	for limit, wanted := range map[int]string{1: "b", 2: "a b", 3: "a b d", 4: "a b c d"} {
		got := scrapeWith(t, sources(list...), limit, usageOf(list...))
		var names []string
		for series := range got {
			if name, ok := strings.CutPrefix(series, "tarn_volume_used_bytes claim= namespace= pool=tank volume=tank/"); ok {
				names = append(names, name)
			}
		}
		if slices.Sort(names); strings.Join(names, " ") != wanted {
			t.Errorf("limit %d: got %q, want %q", limit, names, wanted)
		}
		want(t, got, map[string]float64{"tarn_volume_metrics_omitted": float64(4 - limit), "tarn_volume_metrics_current": 1})
	}
}

func TestOnlyThePageReadsTheUsageByDefault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		s := sources(pageSeen("a"))
		s.Totals = func(context.Context) report.Usage { calls.Add(1); return report.Usage{} }
		s.Rates = func(ctx context.Context, period time.Duration) (report.Usage, error) {
			time.Sleep(period)
			return s.Totals(ctx), nil
		}
		m := NewMetrics("v1")
		m.Register(s)
		s.Metrics = m.Handler()
		for _, path := range []string{"/metrics", "/healthz", "/readyz"} {
			if r := get(t, s, http.MethodGet, path); r.Code != http.StatusOK || calls.Load() != 0 || strings.Contains(r.Body.String(), "tarn_volume_metrics") {
				t.Fatalf("%s: status %d after %d readings", path, r.Code, calls.Load())
			}
		}
		page := &statusPage{Sources: s}
		var visitors sync.WaitGroup
		for range 20 {
			visitors.Go(func() { page.measure(t.Context()) })
		}
		if visitors.Wait(); calls.Load() != 1 {
			t.Errorf("concurrent requests caused %d readings", calls.Load())
		}
	})
}

func TestThePageShowsClaimsSpaceAndIO(t *testing.T) {
	list := []report.Volume{pageSeen("busy"), pageSeen("locked"), pageSeen("recreated")}
	for i, claim := range []string{"c", "b", "a"} {
		list[i].Owner = volume.Owner{Namespace: "shop", Claim: claim}
	}
	s, u := sources(list...), usageOf(list...)
	u.Volumes[1].Totals, u.Volumes[2].UUID, u.Err = nil, "former", errors.New(hostile)
	s.Rates = func(context.Context, time.Duration) (report.Usage, error) { return u, nil }
	d := open(t, s, "/")
	onlyText(t, d)
	rows := d.all("volumes", "tr")
	for i, start := range []string{
		"claim and volume protocol size used read written snapshots",
		"shop/a tank/recreated nfs 5Gi – – – 0",
		"shop/b tank/locked nfs 5Gi 5Mi – – 0",
		"shop/c tank/busy nfs 5Gi 5Mi 3Ki/s 1.0 ops/s 4Mi/s 2.5 ops/s 0",
	} {
		if got := words(rows[i]); !strings.HasPrefix(got, start) {
			t.Errorf("row %d is %q, want %q", i, got, start)
		}
	}
	mustSay(t, d.text("volumes"), "the last 30 s", "read 10s ago", "missing or stale: </td>")
}
