package monitoring

import (
	"errors"
	"regexp"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/ha"
	"github.com/tarn-csi/tarn/pkg/node/sweep"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// hostState is the part of a healthy host that a test changes.
type hostState struct {
	*Sources
	round *report.Reconcile
	pool  *report.Pool
	data  *report.Volume
}

func TestTheHeaderShowsTheWorstState(t *testing.T) {
	cause := errors.New("the cause")
	fail := func() error { return cause }
	condition := func(s volume.Severity) []volume.Condition { return []volume.Condition{{Severity: s}} }
	located := func(pool string, status directory.Status) func(hostState) {
		return func(h hostState) {
			h.NodeStats = func() sweep.Stats { return sweep.Stats{Direct: map[string]int{"used": 0}} }
			h.Locations = func() directory.Locations {
				return directory.Locations{{Pool: pool, Protocol: volume.NFS}: {Status: status}, {Pool: pool, Protocol: volume.ISCSI}: {Status: status}}
			}
		}
	}
	failover := func(state ha.State, err error) func(hostState) {
		return func(h hostState) { h.Failover = func() (ha.State, error) { return state, err } }
	}
	for _, c := range []struct {
		level, text string
		change      func(hostState)
	}{
		{"good", "healthy", func(hostState) {}},
		{"good", "healthy", located("used", directory.Located)},
		{"good", "healthy", located("other", directory.Unknown)},
		{bad, "stuck", func(h hostState) { h.Stuck = fail }},
		{bad, "not ready", func(h hostState) { h.Ready = fail }},
		{bad, "pool tank unavailable", func(h hostState) { h.pool.Err, h.round.Err = cause, cause }},
		{fair, "pool tank degraded", func(h hostState) { h.pool.State = "DEGRADED" }},
		{fair, "pool tank not listed", func(h hostState) { h.pool.Unlisted, h.round.Err = cause, cause }},
		{fair, "pool tank 100 % full", func(h hostState) { h.pool.AvailableBytes = 0 }},
		{fair, "last check failed", func(h hostState) { h.round.Err = cause }},
		{fair, "KMS vault unhealthy", func(h hostState) { h.KMS = twoPlugins }},
		{bad, "1 volume inaccessible", func(h hostState) { h.data.Conditions = condition(volume.Inaccessible) }},
		{fair, "1 volume degraded", func(h hostState) { h.data.Trouble = "the cause" }},
		{bad, "1 nfs export missing or incomplete", func(h hostState) { h.data.Export = report.ExportMissing }},
		{fair, "2 nfs exports left over", func(h hostState) { h.round.Unwanted[volume.NFS] = 2 }},
		{bad, "1 iSCSI session lost", func(h hostState) {
			h.LastReconcile, h.NodeStats = nil, func() sweep.Stats { return sweep.Stats{Lost: 1} }
		}},
		{bad, "pool used claimed twice", located("used", directory.Conflict)},
		{bad, "pool used not served", located("used", directory.Nowhere)},
		{fair, "pool used not reported", located("used", directory.Unknown)},
		{bad, "1 operation overdue", func(h hostState) {
			h.Operations["storage"] = func() []op.Running { return append(make([]op.Running, maxRunning), op.Running{Overdue: true}) }
		}},
		{"good", "healthy", failover(redundant(), nil)},
		{fair, "pool tank not redundant", failover(ha.State{Pool: "tank", Copies: []ha.Copy{{Current: true}, {}}}, nil)},
		{fair, "pool tank at risk", failover(ha.State{Pool: "tank", Upkeep: ha.Upkeep{Warnings: []string{"the cause"}}}, nil)},
		{bad, "pool tank waits", failover(ha.State{Pool: "tank", Waiting: "the cause"}, nil)},
		{fair, "failover state unknown", failover(ha.State{}, cause)},
		{fair, "replication of pool tank", func(h hostState) {
			h.Replicas = func() []report.Replica { return []report.Replica{{Pool: "tank", Problem: "the cause"}} }
		}},
		{fair, "CSIDriver differs", func(h hostState) { h.CSIDriver = host().CSIDriver }},
		{bad, "1 volume inaccessible and 1 more problem", func(h hostState) {
			h.pool.State, h.data.Conditions = "DEGRADED", condition(volume.Inaccessible)
		}},
	} {
		s := sources(pageSeen("data"))
		round := s.LastReconcile()
		s.LastReconcile = func() report.Reconcile { return round }
		c.change(hostState{&s, &round, &round.Pools[0], &round.Pools[0].Volumes[0]})
		d := open(t, s, "/")
		badges := d.all("state", "span")
		if len(badges) != 1 || attribute(badges[0], "class") != "badge "+c.level || d.text("state") != c.text {
			t.Errorf("the header has %d badges and the text %q, want one that is %s and %q", len(badges), d.text("state"), c.level, c.text)
		}
	}
}

func TestThePageCountsInPlainWords(t *testing.T) {
	s := sources(pageSeen("data"))
	round := s.LastReconcile()
	round.Rounds, round.Repairs = 1, map[report.Repair]uint64{report.RepairedExport: 1}
	s.LastReconcile = func() report.Reconcile { return round }
	s.NodeStats = func() sweep.Stats { return sweep.Stats{Sweeps: 1} }
	text := words(open(t, s, "/").all("", "main")[0])
	mustSay(t, text, "1 check, 0 failed, 1 export repaired", "1 sweep,")
	if word := regexp.MustCompile(`(?i)wanted|seen|reconcile`).FindString(text); word != "" {
		t.Errorf("the page says %q", word)
	}
}

func redundant() ha.State {
	return ha.State{Pool: "tank", Host: "a", Active: "b", Copies: []ha.Copy{{Host: "a", Current: true, Text: "current"}, {Host: "b", Current: true, Text: "current"}}}
}

func TestThePageNamesTheActiveHost(t *testing.T) {
	s := sources(pageSeen("data"))
	s.Failover = func() (ha.State, error) { return redundant(), nil }
	if text := open(t, s, "/").text("failover"); !regexp.MustCompile(`b is active.* a ?current ?b ?current`).MatchString(text) {
		t.Errorf("the section is %q", text)
	}
}
