package monitoring

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/node/sweep"
	"github.com/tarn-csi/tarn/pkg/node/trim"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// host returns Sources with data for every metric.
func host() Sources {
	long := time.Now().Add(-time.Hour)
	volumes := []report.Volume{
		{Entry: report.Entry{ID: "tank/a", Protocol: volume.NFS, SizeBytes: 1000, PublishedTo: []string{"w@192.0.2.21"}, Export: report.ExportOpen}},
		{Entry: report.Entry{ID: "tank/b", Protocol: volume.ISCSI, SizeBytes: 30, PublishedTo: []string{"w@192.0.2.21"}, Export: report.ExportMissing,
			Conditions: []volume.Condition{{Severity: volume.Inaccessible, Reason: report.NotExported}}}, Sessions: 2},
		{Entry: report.Entry{ID: "tank/c", KMS: "local", Protocol: volume.ISCSI, SizeBytes: 7, Export: report.ExportNone}},
		{Entry: report.Entry{ID: "tank/d", Protocol: "what somebody has set", Export: report.ExportUnknown}},
	}
	volumes[0].Backup = report.Backup{Target: "offsite", Last: long, IntervalSeconds: 3600}
	return Sources{
		KMS: twoPlugins, Totals: func(context.Context) report.Usage { return usageOf(volumes...) }, VolumeMetricsLimit: 3,
		Children: func() []run.Child {
			return []run.Child{{Tool: "zfs", Verb: "get", Since: long}, {Tool: "zfs", Verb: "get", Since: time.Now()}, {Tool: "mount", Verb: "nfs", Since: time.Now()}}
		},
		Operations: map[string]func() []op.Running{"storage": func() []op.Running {
			return []op.Running{{What: "list", Since: long.Add(-time.Hour)}, {What: "CreateVolume", Keys: []string{"tank/a"}, Since: long, Overdue: true}}
		}},
		LastReconcile: func() report.Reconcile {
			return report.Reconcile{
				Ended: time.Unix(1_700_000_000, 0), Took: 1500 * time.Millisecond, Passes: 9, Failed: 2,
				Repairs: map[report.Repair]uint64{report.RepairedExport: 3}, Unwanted: map[string]int{volume.NFS: 1},
				Pools: []report.Pool{
					{Name: "tank", UsedBytes: 10, AvailableBytes: 90, Volumes: volumes, Snapshots: map[string]int{volume.NFS: 4}, Deleted: 5},
					{Name: "away", Err: errors.New("it is not imported")},
					{Name: "slow", Unlisted: errors.New("it is not listed in time")},
				},
			}
		},
		DirectoryServer: func() directory.Answer {
			return directory.Answer{Reports: []directory.Report{{Key: directory.Key{Pool: "tank", Protocol: "nfs"}, State: directory.Online}}}
		},
		Fleet: func() status.Fleet {
			return status.Fleet{Hosts: []status.FleetHost{{Server: "192.0.2.10:9806"}}, IsLeader: true, Pools: []status.FleetPool{{Name: "tank", Status: directory.Located}}}
		},
		Failover: func() status.Failover {
			s := redundant()
			s.Active = s.Host
			return s
		},
		Replicas: func() []report.Replica {
			return []report.Replica{{Pool: "tank", Role: report.RoleActive, Host: "192.0.2.11", Synced: time.Now(), IntervalSeconds: 300}}
		},
		Trims: func() trim.Stats { return trim.Stats{Trimmed: 5, Failed: 2, Bytes: 4096} },
		NodeStats: func() sweep.Stats {
			return sweep.Stats{Ended: time.Unix(1_700_000_001, 0), Sweeps: 8, Failed: 1, Removed: 6, Staged: map[string]int{volume.NFS: 11}, Sessions: 3, Lost: 1, Orphans: 2, Direct: map[string]int{"tank": 4}}
		},
		Locations: func() directory.Locations {
			return directory.Locations{{Pool: "tank", Protocol: "nfs"}: {Status: directory.Conflict}}
		},
		CSIDriver: func() []status.DriverField {
			return []status.DriverField{{Name: "attachRequired", Has: "false", Needs: "true"}, {Name: "tokenRequests", Has: "0", Needs: "0"}}
		},
		Ready: func() error { return nil },
		Stuck: func() error { return errors.New("a loop hangs") },
	}
}

// full returns Metrics with a sample of every metric.
func full(t *testing.T) *Metrics {
	t.Helper()
	m := NewMetrics("v1.2.3")
	m.Register(host())
	log := logrus.New()
	log.SetOutput(io.Discard)
	_, err := run.New(log, m.Child).Run(t.Context(), run.Cmd{Tool: "true"})
	if err != nil {
		t.Fatal(err)
	}
	called(m, "/csi.v1.Controller/CreateVolume", nil)
	m.Events()(errors.New("the API server is away"))
	return m
}

func called(m *Metrics, method string, err error) {
	_, _ = m.Unary(context.Background(), nil, &grpc.UnaryServerInfo{FullMethod: method}, func(context.Context, any) (any, error) { return nil, err })
}

// samples returns the values of a scrape, keyed by name and labels.
func samples(t *testing.T, m *Metrics) map[string]float64 {
	t.Helper()
	families, err := m.Gatherer().Gather()
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]float64{}
	for _, f := range families {
		for _, s := range f.GetMetric() {
			var labels []string
			for _, l := range s.GetLabel() {
				labels = append(labels, l.GetName()+"="+l.GetValue())
			}
			value := s.GetGauge().GetValue() + s.GetCounter().GetValue() + float64(s.GetHistogram().GetSampleCount())
			found[strings.TrimSpace(f.GetName()+" "+strings.Join(labels, " "))] = value
		}
	}
	return found
}

func want(t *testing.T, got map[string]float64, want map[string]float64) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if v, ok := got[name]; !ok || v != want[name] {
			t.Errorf("%s is %v (there: %v), want %v", name, v, ok, want[name])
		}
	}
}

func TestCallsAreCountedByVersionMethodAndCode(t *testing.T) {
	m := NewMetrics("")
	called(m, "/csi.v1.Controller/CreateVolume", nil)
	called(m, "/csi.v1.Controller/CreateVolume", grpcstatus.Error(codes.Aborted, "busy"))
	called(m, "/csi.v0.Controller/CreateVolume", nil)
	called(m, "/csi.v0.Controller/CreateVolume", nil)
	called(m, "/csi.v11.Controller/CreateVolume", nil)
	want(t, samples(t, m), map[string]float64{
		"tarn_rpcs_total code=OK csi=v1 method=CreateVolume":      1,
		"tarn_rpcs_total code=Aborted csi=v1 method=CreateVolume": 1,
		"tarn_rpcs_total code=OK csi=v0 method=CreateVolume":      2,
		"tarn_rpcs_total code=OK csi=other method=CreateVolume":   1,
		"tarn_rpc_duration_seconds csi=v1 method=CreateVolume":    2,
		"tarn_build_info go=" + goVersion(t, m) + " version=":     1,
	})
}

func goVersion(t *testing.T, m *Metrics) string {
	t.Helper()
	for name := range samples(t, m) {
		if rest, ok := strings.CutPrefix(name, "tarn_build_info go="); ok {
			version, _, _ := strings.Cut(rest, " ")
			return version
		}
	}
	return ""
}

func TestStateMetrics(t *testing.T) {
	got := samples(t, full(t))
	want(t, got, map[string]float64{
		"tarn_ready": 1, "tarn_healthy": 0,
		"tarn_csidriver_differs field=attachRequired": 1, "tarn_csidriver_differs field=tokenRequests": 0,
		"tarn_children_running tool=zfs verb=get": 2, "tarn_children_running tool=mount verb=": 1,
		"tarn_operations_running service=storage": 2, "tarn_operations_overdue service=storage": 1, "tarn_locks_held service=storage": 1,
		"tarn_pool_usable pool=tank": 1, "tarn_pool_usable pool=away": 0, "tarn_pool_listed pool=tank": 1, "tarn_pool_listed pool=slow": 0, "tarn_pool_usable pool=slow": 1, "tarn_pool_used_bytes pool=tank": 10, "tarn_pool_available_bytes pool=tank": 90,
		"tarn_volumes pool=tank protocol=nfs": 1, "tarn_volumes pool=tank protocol=iscsi": 2, "tarn_volumes pool=tank protocol=other": 1,
		"tarn_volume_bytes pool=tank protocol=iscsi": 37, "tarn_snapshots pool=tank protocol=nfs": 4, "tarn_deleted_volumes pool=tank": 5,
		"tarn_exports_wanted pool=tank protocol=nfs": 1, "tarn_exports_seen pool=tank protocol=nfs": 1,
		"tarn_exports_wanted pool=tank protocol=iscsi": 1, "tarn_exports_seen pool=tank protocol=iscsi": 0,
		"tarn_exports_wanted pool=away protocol=iscsi": 0, "tarn_exports_unwanted protocol=nfs": 1, "tarn_sessions pool=tank": 2,
		"tarn_volume_conditions pool=tank reason=NotExported severity=INACCESSIBLE": 1,
		"tarn_reconcile_rounds_total": 9, "tarn_reconcile_failures_total": 2, "tarn_reconcile_repairs_total kind=export": 3,
		"tarn_reconcile_repairs_total kind=unwanted": 0, "tarn_reconcile_duration_seconds": 1.5, "tarn_reconcile_end_timestamp_seconds": 1_700_000_000,
		"tarn_node_trims_total result=ok": 5, "tarn_node_trims_total result=failed": 2, "tarn_node_trimmed_bytes_total": 4096,
		"tarn_sweep_rounds_total": 8, "tarn_sweep_failures_total": 1, "tarn_sweep_removed_total": 6, "tarn_sweep_end_timestamp_seconds": 1_700_000_001,
		"tarn_node_volumes_staged protocol=nfs": 11, "tarn_node_sessions state=up": 2, "tarn_node_sessions state=lost": 1, "tarn_node_orphans": 2,
		"tarn_node_volumes_direct pool=tank": 4, "tarn_node_pool_location pool=tank protocol=nfs status=conflict": 1, "tarn_node_pool_location pool=tank protocol=nfs status=located": 0,
		"tarn_events_total outcome=ok": 0, "tarn_events_total outcome=failed": 1,
		"tarn_children_total outcome=ok tool=other verb=other": 1, "tarn_child_duration_seconds tool=other verb=other": 1,
	})
	// The lock age ignores operations that hold no lock.
	for _, name := range []string{"tarn_child_oldest_seconds tool=zfs verb=get", "tarn_lock_oldest_seconds service=storage"} {
		if age := got[name]; age < 3600 || age > 3700 {
			t.Errorf("%s is %v", name, age)
		}
	}
	if age, ok := got["tarn_child_oldest_seconds tool=mount verb="]; !ok || age > 60 {
		t.Errorf("the oldest mount is %v (there: %v)", age, ok)
	}
}

func TestANodeHasNoPools(t *testing.T) {
	s := host()
	s.LastReconcile, s.DirectoryServer, s.Failover, s.Replicas, s.Fleet = nil, nil, nil, nil, nil
	m := NewMetrics("")
	m.Register(s)
	for name := range samples(t, m) {
		if strings.Contains(name, "pool") && !strings.HasPrefix(name, "tarn_node_") || strings.Contains(name, "reconcile") {
			t.Errorf("there is %s", name)
		}
	}
}

// The number of series is bounded for any commands and any number of volumes.
func TestCardinalityIsBounded(t *testing.T) {
	m, s := NewMetrics(""), host()
	reconciled := s.LastReconcile()
	for i := range 3000 {
		name := fmt.Sprint("x", i)
		m.Child(t.Context(), run.Child{Tool: name, Verb: name}, nil)
		m.Child(t.Context(), run.Child{Tool: "zfs", Verb: name}, errors.New("not started"))
		m.Child(t.Context(), run.Child{Tool: "mount", Verb: name}, &run.Error{Code: 32})
		reconciled.Pools[0].Volumes = append(reconciled.Pools[0].Volumes, report.Volume{Entry: report.Entry{ID: "tank/" + name, Protocol: name, PublishedTo: []string{name}}})
	}
	s.LastReconcile = func() report.Reconcile { return reconciled }
	m.Register(s)
	got := samples(t, m)
	want(t, got, map[string]float64{
		"tarn_children_total outcome=ok tool=other verb=other":   3000,
		"tarn_children_total outcome=killed tool=zfs verb=other": 3000,
		"tarn_children_total outcome=failed tool=mount verb=":    3000,
		"tarn_volumes pool=tank protocol=other":                  3001,
	})
	if n := len(got) - len(samples(t, full(t))); n > 5 {
		t.Errorf("there are %d more series than on a small host", n)
	}
}

func TestScrape(t *testing.T) {
	w := httptest.NewRecorder()
	full(t).Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	for _, part := range []string{`tarn_build_info{go="go`, `version="v1.2.3"} 1`, "go_goroutines", "process_open_fds", `tarn_pool_usable{pool="away"} 0`} {
		if !strings.Contains(w.Body.String(), part) {
			t.Errorf("the scrape has no %s", part)
		}
	}
	if w.Code != http.StatusOK {
		t.Errorf("status %d", w.Code)
	}
}
