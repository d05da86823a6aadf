package node

import (
	"context"
	"testing"

	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestSweepStats(t *testing.T) {
	e := newEnv(t)
	e.orphan("lost")
	v := e.disk("kept", block())
	must(t, e.stage(v.stageRequest()))
	got := e.sweepAndCount()
	if got.Sessions != 2 || got.Orphans != 1 || got.Removed != 1 || got.Staged[volume.ISCSI] != 1 || got.Staged[volume.NFS] != 0 {
		t.Errorf("got %+v", got)
	}
	e.sweep()
	if got := e.s.sweeper.Stats(); got.Sessions != 1 || got.Orphans != 0 || got.Removed != 1 {
		t.Errorf("after the next sweep: %+v", got)
	}
}

func TestRunCountsSweeps(t *testing.T) {
	e := newEnv(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // Run sweeps once and returns
	e.s.sweeper.Run(ctx)
	if got := e.s.sweeper.Stats(); got.Sweeps != 1 || got.Ended.IsZero() {
		t.Errorf("got %+v", got)
	}
	if err := e.s.sweeper.Stuck(); err != nil {
		t.Error(err)
	}
}
