package view

import (
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

func TestTheOldestLiveRouterIsElected(t *testing.T) {
	var e Election
	start := time.Now()
	own := e.Unreported(func() report.Reconcile { return report.Reconcile{Pools: make([]report.Pool, 1)} })
	if len(own().Pools) != 1 {
		t.Error("a host without a router does not report its pools")
	}
	old, young := candidateName(start.Add(-time.Hour)), candidateName(start)
	for i, step := range []struct {
		candidate string
		after     time.Duration
		wins      bool
	}{{"", 0, false}, {young, 0, true}, {old, 0, true}, {young, term / 2, false}, {old, term / 2, true}, {young, term, false}, {young, 2 * term, true}} {
		if e.wins(step.candidate, start.Add(step.after)) != step.wins {
			t.Errorf("step %d: want %+v", i, step)
		}
	}
	if len(own().Pools) != 0 {
		t.Error("the host and its router both report the pools")
	}
}
