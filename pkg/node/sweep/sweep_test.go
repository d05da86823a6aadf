package sweep

import (
	"context"
	"strings"
	"testing"

	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/test/fake/fakenode"
)

// The sweep lists a session as orphaned, and a stage then locks and records its target. The sweep
// must keep the session. The tests of package node cover the sweep together with real stages.
func TestSweepDoesNotRaceWithAStage(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, kernel := t.Context(), fakenode.New(t)
	attacher := fakenode.Cable{Initiator: fakenode.Initiator{Node: kernel}, Sweeps: true}
	kernel.Names.Node = "worker-1"
	target := attach.Target{Portals: []string{"192.0.2.10:4420"}, Serial: strings.Repeat("a", 32), Initiator: kernel.Names.Node}
	kernel.LUNs[target.Key()] = &fakenode.LUN{Serial: target.Serial}
	_, err := attacher.Attach(ctx, target, nil)
	must(err)
	log, logged := logtest.NewNullLogger()
	cfg := Config{
		Attachers: map[string]attach.Attacher{"cable": attacher}, Records: stagerecord.Store{Dir: t.TempDir()}, Operations: op.NewTable(),
		Release: func(context.Context, attach.Target) error { return nil }, Log: log,
	}
	s := New(cfg)
	listed, err := s.listOrphans(ctx)
	if must(err); len(listed) != 1 {
		t.Fatalf("orphans: %v", listed)
	}
	survives := func() bool {
		s.removeOrphan(ctx, listed[0])
		return kernel.Sessions[target.Key()] != nil
	}

	must(cfg.Operations.Do(ctx, op.Spec{What: "stage", Keys: LockKeys(target)}, func(context.Context) error {
		if !survives() {
			t.Error("the session was taken from under a stage")
		}
		return nil
	}))
	if entry := logged.LastEntry(); entry != nil {
		t.Errorf("a running stage was logged: %s", entry.Message)
	}
	staged := &stagerecord.Stage{VolumeID: "tank/a", StagingPath: "/staging", Target: target}
	must(cfg.Records.SaveStage(staged))
	if !survives() {
		t.Error("the record that was written since the listing does not count")
	}
	must(cfg.Records.RemoveStage(staged))
	if survives() {
		t.Error("an orphan without a lock or a record was kept")
	}
}
