package main

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

func TestTheAgeOfBackupsOnlyAddsALastColumn(t *testing.T) {
	now := time.Now()
	for want, b := range map[string]report.Backup{
		"3h":             {Target: "a", Last: now.Add(-3 * time.Hour), IntervalSeconds: 86400},
		"3h (overdue)":   {Target: "a", Last: now.Add(-3 * time.Hour), IntervalSeconds: 3600},
		"never":          {Target: "a", Since: now, IntervalSeconds: 3600},
		"invalid policy": {PolicyError: "the cause"},
	} {
		for _, printTable := range []func(io.Writer, []report.Entry) error{printVolumes, printWideVolumes} {
			lines := func(b report.Backup) []string {
				var out strings.Builder
				if err := printTable(&out, []report.Entry{{ID: "tank/a", Export: report.ExportNone, Backup: b}}); err != nil {
					t.Fatal(err)
				}
				return strings.Split(out.String(), "\n")
			}
			without, with := lines(report.Backup{}), lines(b)
			for i, added := range []string{"BACKUP", want} {
				if strings.TrimSpace(strings.TrimPrefix(with[i], without[i])) != added {
					t.Errorf("got %q, want %q and %q", with[i], without[i], added)
				}
			}
		}
	}
}
