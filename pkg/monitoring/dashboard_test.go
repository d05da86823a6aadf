//go:build promtool

package monitoring

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/status"
)

type object = map[string]any

// historyMinutes is the present on the clock of promtool, which starts at 0.
const historyMinutes = 180

// Each query must return a number for the metrics of the real collectors, both from a host and through a router.
func TestDashboardQueriesReturnData(t *testing.T) {
	s := host()
	failover := s.Failover()
	failover.Upkeep.Verified = time.Now().Add(-2 * time.Hour)
	s.Failover = func() status.Failover { return failover }
	s.Backups = func() []report.BackupTarget { return []report.BackupTarget{{Name: "offsite", Failure: "no space"}} }
	router, node := Sources{Fleet: s.Fleet}, Sources{NodeStats: s.NodeStats}
	s.Fleet, s.NodeStats, s.Locations = nil, nil, nil
	relayed, err := s.Gather("192.0.2.10:9806")
	if err != nil {
		t.Fatal(err)
	}
	router.HostMetrics = func() []Families { return []Families{relayed} }

	var cases []object
	for name, storage := range map[string]Sources{"host": s, "router": router} {
		input := append(history(t, name, storage), history(t, "node", node)...)
		cases = append(cases, object{"name": name, "interval": "1m", "input_series": input, "promql_expr_test": dashboardChecks(t)})
	}
	file := filepath.Join(t.TempDir(), "cases.yaml")
	text, err := json.Marshal(object{"tests": cases})
	if err := errors.Join(err, os.WriteFile(file, text, 0o600)); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), root+"hack/promtool", "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}

func dashboardChecks(t *testing.T) (checks []object) {
	var board struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal([]byte(read(t, "deploy/monitoring/dashboard.json")), &board); err != nil {
		t.Fatal(err)
	}
	expect := func(query, condition string) {
		checks = append(checks, object{
			"expr": fmt.Sprintf("group((%s) %s)", query, condition), "eval_time": fmt.Sprint(historyMinutes, "m"), "exp_samples": []object{{"labels": "{}", "value": 1}},
		})
	}
	values := map[string]string{
		"Volumes without a backup": "== 3", "Age of the oldest last backup": "> 3590 < 3900", "Age of the last backup, top 10": "> 3590 < 3900",
		"Age of the standby": "> -10 < 300", "Current copies": "== 2", "Age of the last verification": "> 7190 < 7500",
	}
	for _, p := range board.Panels {
		for _, target := range p.Targets {
			query := strings.ReplaceAll(target.Expr, "$instance", ".+")
			expect(query, "< Inf") // false for NaN
			if first, _, hasDefault := strings.Cut(query, " or "); hasDefault {
				expect(first, "> 0") // a default would hide a wrong label
			}
			if condition, found := values[p.Title]; found {
				expect(query, condition)
				delete(values, p.Title)
			}
		}
	}
	if len(values) > 0 {
		t.Errorf("the dashboard lacks the panels of %v", values)
	}
	t.Log(len(checks), "checks")
	return checks
}

// history repeats one scrape of a daemon. Each counter grows by its value in every minute.
func history(t *testing.T, instance string, s Sources) (list []object) {
	m := NewMetrics("v1")
	m.Register(s)
	called(m, "/csi.v1.Controller/CreateVolume", errors.New("no space"))
	m.Child(t.Context(), run.Child{Tool: "zfs", Verb: "get", Since: time.Now()}, errors.New("timeout"))
	scrape := get(t, Sources{Metrics: m.Handler()}, http.MethodGet, "/metrics").Body.String()
	counter := regexp.MustCompile(`_(total|bucket|sum|count)$`)
	for _, sample := range regexp.MustCompile(`(?m)^(tarn_\w+)(?:\{(.*)\})? (\S+)$`).FindAllStringSubmatch(scrape, -1) {
		name, labels, step := sample[1], sample[2], 0.0
		value, err := strconv.ParseFloat(sample[3], 64)
		switch {
		case err != nil:
			t.Fatal(err)
		case counter.MatchString(name):
			step = value
		case strings.HasSuffix(name, "_timestamp_seconds") && value > 0:
			value += float64(historyMinutes*60 - time.Now().Unix())
		}
		list = append(list, object{"series": fmt.Sprintf("%s{instance=%q,%s}", name, instance, labels), "values": fmt.Sprintf("%f+%fx%d", value, step, historyMinutes)})
	}
	return list
}
