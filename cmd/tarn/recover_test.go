package main

import (
	"context"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/rebind"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestRecoverChangesNothingWithoutConsent(t *testing.T) {
	t.Parallel()
	lost := rebind.Lost{Candidate: reassign.Candidate{Place: record.InPool, Volume: "tank/pvc-1", Owner: volume.Owner{Namespace: "shop", Claim: "db"}, Nodes: []string{"node-1"}}}
	for name, c := range map[string]struct {
		flags, answer, shows string
		plan                 rebind.Plan
		recovers, fails      bool
	}{
		"no answer":     {shows: "node-1", fails: true},
		"no":            {answer: "no\n", shows: "nothing was changed", fails: true},
		"yes":           {answer: "yes\n", shows: "recovered", recovers: true},
		"JSON":          {flags: "--yes --json", shows: `"recoveredAs": "tank/new"`, recovers: true},
		"dry run":       {flags: "--yes --dry-run", shows: "shop/db"},
		"empty cluster": {flags: "--yes --cluster=", shows: "--cluster is empty", fails: true},
		"refusal":       {flags: "--yes", plan: rebind.Plan{Refusal: "several clusters"}, shows: "several clusters", fails: true},
		"silent pool":   {flags: "--yes", plan: rebind.Plan{Failures: []string{"pool b is silent"}}, shows: "pool b is silent", recovers: true, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			var commands admin.Server
			var hasRecovered atomic.Bool
			api.PlanRecovery.Handle(&commands, func(context.Context, rebind.Selection, func(admin.None)) (rebind.Plan, error) {
				return rebind.Plan{Volumes: []rebind.Lost{lost}, Refusal: c.plan.Refusal, Failures: c.plan.Failures}, nil
			})
			api.Recover.Handle(&commands, func(_ context.Context, confirmed rebind.Confirmation, _ func(admin.Progress)) (rebind.Plan, error) {
				hasRecovered.Store(confirmed.IDs[lost.Volume])
				return rebind.Plan{Volumes: []rebind.Lost{{Candidate: lost.Candidate, RecoveredAs: "tank/new"}}, Failures: c.plan.Failures}, nil
			})
			args := serveCommands(t, &commands, func(cfg config.Config) (string, error) {
				return filepath.Join(cfg.HostRoot, api.SummarySocket(cfg)), nil
			})
			var out strings.Builder
			cmd := command(t, append(strings.Fields("recover "+c.flags), args...)...)
			cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(c.answer), &out, &out
			if err := cmd.Run(); (err != nil) != c.fails || hasRecovered.Load() != c.recovers || !strings.Contains(out.String(), c.shows) {
				t.Errorf("recovered: %t, error: %v, want %+v:\n%s", hasRecovered.Load(), err, c, &out)
			}
		})
	}
}
