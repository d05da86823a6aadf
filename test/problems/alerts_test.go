//go:build promtool

package problems

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

type object = map[string]any

// Prometheus evaluates the shipped rules on the real metrics of each row.
func TestEachProblemRaisesItsAlert(t *testing.T) {
	var cases []object
	for _, r := range table {
		query := object{"eval_time": "2m", "expr": "ALERTS"}
		if r.reason != "" {
			query["expr"], query["exp_samples"] = fmt.Sprintf("group(ALERTS{alertname=%q})", documentedAlert(t, r.reason)), []object{{"labels": "{}", "value": 1}}
		}
		cases = append(cases, object{"name": string(r.reason) + ": " + r.header, "interval": "1m", "input_series": series(t, r), "promql_expr_test": []object{query}})
	}
	file := filepath.Join(t.TempDir(), "cases.yaml")
	rules, pathErr := filepath.Abs("../../deploy/monitoring/alerts.yaml")
	text, err := json.Marshal(object{"rule_files": []string{rules}, "tests": cases})
	if err := errors.Join(pathErr, err, os.WriteFile(file, text, 0o600)); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "../../hack/promtool", "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}

// series repeats one scrape. Counters and the clock of promtool start at 0.
func series(t *testing.T, r row) (list []object) {
	for _, line := range findAll(`(?m)^(tarn_.*)$`, get(r.sources(), "/metrics")) {
		name, text, _ := strings.Cut(line, " ")
		value, err := strconv.ParseFloat(text, 64)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(name, "_timestamp_") {
			value -= float64(time.Now().Unix())
		}
		first := value
		if strings.Contains(name, "_total") {
			first = 0
		}
		list = append(list, object{"series": name, "values": fmt.Sprintf("%f %f %[2]f", first, value)})
	}
	return list
}
