package monitoring

import (
	"regexp"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/node/sweep"
	"github.com/tarn-csi/tarn/pkg/status"
)

// test/problems covers each reason.
func TestTheHeaderShowsTheWorstProblem(t *testing.T) {
	s := sources(pageSeen("data"))
	mustSay(t, open(t, s, "/").text("state"), "healthy")
	s.KMS = twoPlugins
	s.Operations["storage"] = func() []op.Running { return append(make([]op.Running, maxRunning), op.Running{Overdue: true}) }
	d := open(t, s, "/")
	if class := attribute(d.all("state", "span")[0], "class"); class != "badge bad" || d.text("state") != "1 operation overdue and 1 more problem" {
		t.Errorf("the header is %q with the class %q", d.text("state"), class)
	}
}

func TestThePageCountsInPlainWords(t *testing.T) {
	s := sources(pageSeen("data"))
	reconciled := s.LastReconcile()
	reconciled.Passes, reconciled.Repairs = 1, map[report.Repair]uint64{report.RepairedExport: 1}
	s.LastReconcile = func() report.Reconcile { return reconciled }
	s.NodeStats = func() sweep.Stats { return sweep.Stats{Sweeps: 1} }
	text := words(open(t, s, "/").all("", "main")[0])
	mustSay(t, text, "1 check, 0 failed, 1 export repaired", "1 sweep,")
	if word := regexp.MustCompile(`(?i)wanted|seen|reconcile`).FindString(text); word != "" {
		t.Errorf("the page says %q", word)
	}
}

func redundant() status.Failover {
	return status.Failover{Pool: "tank", Host: "a", Active: "b", Copies: []status.Copy{{Host: "a", Current: true, Text: "current"}, {Host: "b", Current: true, Text: "current"}}}
}

func TestThePageNamesTheActiveHost(t *testing.T) {
	s := sources(pageSeen("data"))
	s.Failover = redundant
	if text := open(t, s, "/").text("failover"); !regexp.MustCompile(`b is active.* a ?current ?b ?current`).MatchString(text) {
		t.Errorf("the section is %q", text)
	}
}
