package node

import (
	"context"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/node/sweep"
	"github.com/tarn-csi/tarn/test/fake/fakenode"
	"github.com/tarn-csi/tarn/test/poll"
)

func (e *env) sweep() {
	e.t.Helper()
	must(e.t, e.call(e.s.sweeper.Sweep))
}

// resweep replaces the sweeper with one that has the service's current settings, and the change.
func (e *env) resweep(change func(*sweep.Config)) {
	cfg := e.s.sweepConfig(0)
	change(&cfg)
	e.s.sweeper = sweep.New(cfg)
}

// sweepAndCount runs the sweeper's loop once.
func (e *env) sweepAndCount() sweep.Stats {
	ctx, cancel := context.WithCancel(e.t.Context())
	before := e.s.sweeper.Stats().Sweeps
	var loop sync.WaitGroup
	loop.Go(func() { e.s.sweeper.Run(ctx) })
	poll.Until(e.t, "a sweep", func() bool { return e.s.sweeper.Stats().Sweeps > before })
	cancel()
	loop.Wait()
	return e.s.sweeper.Stats()
}

// orphan stages a volume as a block device and loses its record.
func (e *env) orphan(name string) *vol {
	e.t.Helper()
	v := e.disk(name, block())
	must(e.t, e.stage(v.stageRequest()))
	e.loseState()
	return v
}

func TestSweepRemovesAnOrphanedSession(t *testing.T) {
	e := newEnv(t)
	v := e.orphan("pvc-1")
	e.sweep()
	e.wantClean()
	if n := strings.Count(e.log.String(), "removed an orphaned"); n != 1 || !strings.Contains(e.log.String(), v.key) {
		t.Errorf("logged %d times: %s", n, e.log.String())
	}
	e.sweep()
	if n := strings.Count(e.log.String(), "removed an orphaned"); n != 1 {
		t.Errorf("logged again: %s", e.log.String())
	}
	// The volume is still usable afterwards.
	must(t, e.stage(v.stageRequest()))
}

// A staged block volume has no mount. Without its record, only the session is left to find.
func TestUnstageRemovesAnOrphanedSession(t *testing.T) {
	e := newEnv(t)
	v := e.orphan("pvc-1")
	must(t, e.unstage(v, v.staging))
	e.wantClean()
}

// A hung logout of another volume's orphaned session must not block Unstage.
func TestUnstageOfNothingIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnv(t)
		e.Sessions[e.orphan("pvc-1").key].Stuck = true
		v := e.nfs("pvc-2")
		begin := time.Now()
		must(t, e.s.Unstage(t.Context(), v.id, v.staging))
		if took := time.Since(begin); took != unstageSweepTimeout {
			t.Errorf("it took %s", took)
		}
		close(e.Unstuck)
	})
}

// One volume's unreadable record must not affect other volumes.
func TestUnstageOfNothingNeedsNoOtherRecord(t *testing.T) {
	e := newEnv(t)
	must(t, e.stage(e.disk("pvc-1", block()).stageRequest()))
	must(t, os.WriteFile(e.s.records.StageFile("tank/damaged", "/staging"), []byte("{"), 0o600))
	v := e.nfs("pvc-2")
	must(t, e.unstage(v, v.staging))
}

func TestSweepRemovesAnOrphanRecord(t *testing.T) {
	e := newEnv(t)
	e.orphan("pvc-1")
	e.Reboot() // sessions end, open-iscsi's records stay
	e.start()
	e.sweep()
	e.wantClean()
}

func TestSweepLeavesWhatIsStaged(t *testing.T) {
	eachKind(t, func(t *testing.T, e *env, v *vol) {
		must(t, e.stage(v.stageRequest()))
		target := e.path("pod/volume")
		must(t, e.publish(v.publishRequest(target)))
		before := len(e.Effects)
		e.sweep()
		e.start()
		e.sweep()
		if len(e.Effects) != before || e.log.Len() != 0 && strings.Contains(e.log.String(), "removed") {
			t.Errorf("the sweep did something: %s, %s", e.Effects[before:], e.log.String())
		}
		must(t, e.unpublish(v, target))
		e.sweep()
		must(t, e.unstage(v, v.staging))
		e.wantClean()
	})
}

// A stage record protects its target until Unstage, even if the disk is gone.
func TestSweepLeavesAVolumeThatWasStagedBeforeAReboot(t *testing.T) {
	e := newEnv(t)
	v := e.disk("pvc-1", ext4())
	must(t, e.stage(v.stageRequest()))
	e.Reboot()
	e.start()
	e.sweep()
	if len(e.NodeRecords) != 1 {
		t.Error("the node record of a staged volume was removed")
	}
	must(t, e.unstage(v, v.staging))
	e.wantClean()
}

// The state directory was emptied while volumes were in use (C34).
func TestSweepLeavesWhatIsInUseWithoutARecord(t *testing.T) {
	for name, use := range map[string]func(e *env, v *vol){
		"mounted": func(*env, *vol) {},
		"open":    func(e *env, v *vol) { e.RemoveMounts(v.staging); e.Sessions[v.key].Opened = true },
	} {
		e := newEnv(t)
		v := e.disk("pvc-1", ext4())
		must(t, e.stage(v.stageRequest()))
		e.loseState()
		use(e, v)
		mounts := len(e.MountTable)
		for range 3 {
			e.sweep()
		}
		if e.Sessions[v.key] == nil || e.NodeRecords[v.key] == "" || len(e.MountTable) != mounts {
			t.Errorf("%s: it was taken away: %v", name, e.Effects)
		}
		if n := strings.Count(e.log.String(), "cannot remove an orphaned"); n != 1 {
			t.Errorf("%s: logged %d times: %s", name, n, e.log.String())
		}
		e.log.Reset()
	}
}

func TestSweepTouchesNothingForeign(t *testing.T) {
	e := newEnv(t)
	uuid := strings.Repeat("a", 32)
	for _, iqn := range []string{
		"iqn.2005-10.org.example:storage",
		"iqn.2026-01.io.github.tarn-csi:other:" + uuid,
		"iqn.2026-01.io.github.tarn-csi:main:x:" + uuid,
		"iqn.2026-01.io.github.tarn-csi:main:data",
		"iqn.2027-01.io.github.tarn-csi:main:" + uuid,
	} {
		e.NextMinor += 16
		e.Sessions[iqn] = &fakenode.Device{Number: fakenode.Number{Major: 8, Minor: e.NextMinor}, LUN: &fakenode.LUN{Index: 1}, Initiator: naming(t).Initiator(nodeName, 0)}
		e.NodeRecords[iqn] = naming(t).Initiator(nodeName, 0)
	}
	e.sweep()
	if len(e.Effects) > 0 || e.log.Len() > 0 {
		t.Errorf("%v, %s", e.Effects, e.log.String())
	}
	// Another node of this instance on the same kernel.
	iqn := naming(t).Target(uuid)
	e.NextMinor += 16
	e.Sessions[iqn] = &fakenode.Device{Number: fakenode.Number{Major: 8, Minor: e.NextMinor}, LUN: &fakenode.LUN{Index: 1}, Initiator: naming(t).Initiator("worker-2", 0)}
	e.NodeRecords[iqn] = naming(t).Initiator("worker-2", 0)
	e.sweep()
	e.sweep()
	if e.Sessions[iqn] == nil || e.NodeRecords[iqn] == "" || strings.Count(e.log.String(), "cannot remove an orphaned") != 1 {
		t.Errorf("another node's session: %v, %s", e.Effects, e.log.String())
	}
}

// The tests of package sweep show that this lock protects the target.
func TestStageLocksItsTargetAgainstTheSweep(t *testing.T) {
	e := newEnv(t)
	v := e.orphan("pvc-1")
	v.lun.Hang = true
	key := sweep.LockKeys(attach.Target{IQN: v.key})[0]
	staged := make(chan error, 1)
	ctx, cancel := context.WithCancel(context.Background())
	go func() { staged <- e.s.Stage(ctx, v.stageRequest()) }()
	poll.Until(t, "a stage", func() bool { return e.s.operations.IsLocked(key) })
	cancel()
	if err := <-staged; err == nil {
		t.Error("the stage did not hang")
	}
	poll.Until(t, "its end", func() bool { return !e.s.operations.IsLocked(key) })
}

// A hung logout must time out. It must not block other orphans or the staging of other
// volumes.
func TestSweepIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnv(t)
		var stuck []*vol
		for _, name := range []string{"pvc-1", "pvc-2", "pvc-3", "pvc-4", "pvc-5"} {
			v := e.disk(name, block())
			must(t, e.stage(v.stageRequest()))
			e.Sessions[v.key].Stuck = true
			stuck = append(stuck, v)
		}
		fine := e.disk("pvc-fine", block())
		must(t, e.stage(fine.stageRequest()))
		e.loseState()
		e.resweep(func(c *sweep.Config) { c.OrphanTimeout = 50 * time.Millisecond })
		begin := time.Now()
		e.sweep()
		if d := time.Since(begin); d > 3*time.Second {
			t.Errorf("the sweep took %s", d)
		}
		if e.Sessions[fine.key] != nil {
			t.Error("an orphan was held up by others")
		}
		if n := len(e.s.operations.Running()); n != len(stuck) {
			t.Errorf("%d operations keep their targets, want %d", n, len(stuck))
		}
		e.resweep(func(c *sweep.Config) { c.OrphanTimeout = 10 * time.Second })
		ctx, cancel := context.WithCancel(context.Background())
		swept := make(chan error, 1)
		go func() { swept <- e.s.sweeper.Sweep(ctx) }()
		must(t, e.stage(fine.stageRequest()))
		begin = time.Now()
		short, stop := context.WithTimeout(ctx, 100*time.Millisecond)
		defer stop()
		held := slices.IndexFunc(stuck, func(v *vol) bool { return e.s.operations.IsLocked("target " + v.key) })
		if err := e.s.Stage(short, stuck[held].stageRequest()); err == nil || time.Since(begin) > time.Second {
			t.Errorf("staging during a sweep of the same target: %v after %s", err, time.Since(begin))
		}
		cancel() // the daemon stops
		if err := <-swept; err != nil {
			t.Error(err)
		}
		close(e.Unstuck)
		poll.Until(t, "the end of what was stuck", func() bool { return len(e.s.operations.Running()) == 0 })
	})
}

// If a stage record is unreadable, the sweep must not remove anything.
func TestSweepNeedsEveryRecord(t *testing.T) {
	e := newEnv(t)
	v := e.orphan("pvc-1")
	must(t, os.WriteFile(e.s.records.StageFile("tank/damaged", "/staging"), []byte("{"), 0o600))
	if err := e.call(e.s.sweeper.Sweep); err == nil || fault.Kind(err) != nil {
		t.Errorf("a damaged record: %v", err)
	}
	if e.Sessions[v.key] == nil {
		t.Error("an unidentified session was logged out")
	}
}

func TestRunSweepsAtStartAndOnATimer(t *testing.T) {
	e := newEnv(t)
	e.orphan("pvc-1")
	e.resweep(func(c *sweep.Config) { c.Interval = 20 * time.Millisecond })
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { e.s.sweeper.Run(ctx); close(ended) }()
	gone := func() bool { e.Mu.Lock(); defer e.Mu.Unlock(); return len(e.Sessions)+len(e.NodeRecords) == 0 }
	poll.Until(t, "the end of an orphan", gone)
	e.Mu.Lock()
	e.NodeRecords[naming(t).Target(strings.Repeat("b", 32))] = naming(t).Initiator(nodeName, 0)
	e.Mu.Unlock()
	poll.Until(t, "the end of an orphan", gone)
	cancel()
	<-ended
}
