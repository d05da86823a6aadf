package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakebackup"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

var errNetwork = errors.New("the network is down")

func TestOnlyAChangedVolumeIsRead(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		h := newHost(t)
		h.create("a", protocol, "backups", "last=9,daily=1")
		for _, text := range []string{"a1", "a2"} {
			h.write("a", text)
			wantEqual(t, "unchanged", h.run().ok().Backups[0].Unchanged, false)
			h.restart()
			wantEqual(t, "unchanged", h.run().ok().Backups[0].Unchanged, true)
			wantEqual(t, "the mark", h.volume("a").LastBackup(), h.now)
		}
		h.wantCalls("read", 2)
		h.wantSaved("a1 a1 a2 a2")
		h.wantTidy()
	})
}

func TestNamespaceIsSavedAtOneInstant(t *testing.T) {
	h := newHost(t)
	h.create("early", nfs, namespaceKey, "blog")
	for _, name := range []string{"a", "b", "c", "d"} {
		h.create(name, nfs)
	}
	h.run().ok()
	h.write("early", "early2")
	h.write("a", "a2")
	h.repo.During("read", func(context.Context) error { // before the snapshot of shop
		h.write("b", "b2")
		h.DeleteAll("d")
		h.now = h.now.Add(time.Hour)
		h.repo.During("read", func(context.Context) error { h.write("a", "a3"); h.write("b", "b3"); h.write("c", "c3"); return nil })
		return nil
	})
	h.run().fails("shop/d: the volume was deleted")
	h.wantSaved("early1 early2 a1 a2 b1 b2 c1 c1 d1")
	for _, name := range []string{"a", "b", "c"} {
		wantEqual(t, "the time of "+name, h.volume(name).LastBackup(), h.now)
	}
	h.run("a", "b", "c").ok()
	h.wantSaved("early1 early2 a1 a2 a3 b1 b2 b3 c1 c1 c3 d1")
}

func TestCommandsDoNotGrowWithIdleVolumes(t *testing.T) {
	commands := func(volumes int) string {
		h := newHost(t)
		for i := range volumes {
			h.create(fmt.Sprint("v", i), nfs, "backups", "daily=1", namespaceKey, fmt.Sprint("n", i/20))
		}
		h.step(0)
		clear(h.repo.Calls)
		before := h.Pool.Calls() - h.zfs.Extra
		h.step(day)
		wantEqual(t, "backups", len(h.run().ok().Backups), volumes)
		h.wantCalls("read", 0)
		h.wantCalls("receipt", 3) // one records the verification
		return fmt.Sprint(h.Pool.Calls()-h.zfs.Extra-before, h.repo.Calls)
	}
	wantEqual(t, "commands for 200 volumes", commands(200), commands(20))
}

func TestRunReportsEachVolumeThatItOmits(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.create("unprotected", nfs, "backup", "none")
	h.create("elsewhere", nfs, "backup", "removed")
	h.create("garbled", nfs)
	rig.Must(t, h.Pool.Put(dataset("garbled"), volume.PropPolicy, "{"))
	h.run().fails("its target removed is not configured").fails("invalid property")
	h.run("shop/a", "shop/unprotected", "shop/typo").fails("shop/unprotected").fails("shop/typo")
	h.wantSaved("a1 a1")
	h.answer(h.machine().BackUp(t.Context(), Scope{}, silent)).fails("needs the daemon")
}

func TestCopyWithTheSameUUIDDoesNotCountAsBackedUp(t *testing.T) {
	h := newHost(t)
	v := h.create("a", nfs)
	h.step(0)
	h.Replicate("a", dataset("twin"))
	h.write("twin", "twin1")
	h.connect()
	h.step(time.Minute)
	h.wantStatus("tarn adopt", "", "")
	h.wantSaved("a1")
	h.MustPublish(rig.To(v, rig.NodeA)) // this identifies the original
	h.run().fails("tank/twin")
	h.wantSaved("a1 a1")
}

func TestFailureOfOneVolumeSparesTheOthers(t *testing.T) {
	for cause, attempts := range map[error]int{errNetwork: 3, restic.ErrStalled: 2, restic.ErrLocked: 1} {
		h := newHost(t)
		h.create("a", nfs)
		h.create("b", nfs)
		h.create("c", nfs, namespaceKey, "wiki")
		h.repo.Fail("read", cause)
		wantEqual(t, "failures", len(h.run().fails(cause.Error()).Failures), 3)
		h.wantCalls("read", attempts)
		h.repo.During("read", func(context.Context) error { return restic.ErrStalled })
		h.run().fails("shop/a")
		h.wantSaved("b1 c1")
		h.wantTidy()
	}
}

func TestLongRunConfirmsFinishedVolumes(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.create("b", nfs)
	h.repo.During("read", func(context.Context) error {
		h.now = h.now.Add(time.Hour)
		h.repo.During("read", func(context.Context) error { h.Pool.CutAfter(0, rig.ErrKilled); return nil })
		return nil
	})
	h.run().fails("shop/b")
	h.Pool.Heal()
	h.wantSaved("a1")
}

// interrupt makes a call while a command of restic hangs. The returned function waits for that call.
func (h *host) interrupt(verb string, call func() error) (wait func()) {
	ended := make(chan error, 1)
	h.repo.During(verb, func(ctx context.Context) error {
		go func() { ended <- call() }()
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(20 * time.Second):
			return errors.New("restic was left running")
		}
	})
	return func() {
		h.T.Helper()
		wantEqual(h.T, "restic has run", h.repo.Hooks[verb] == nil, true)
		rig.Must(h.T, <-ended)
	}
}

func TestDeletionInterruptsARead(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		for _, pairs := range [][]string{nil, {"keepDeleted", "7d"}} {
			h := newHost(t)
			v := h.create("a", protocol, pairs...)
			h.step(0)
			h.write("a", "a2")
			wait := h.interrupt("read", func() error { return h.Delete(t.Context(), v.ID) })
			h.step(day)
			wait()
			h.wantStatus("", "", "")
			h.step(tick)
			h.wantTidy()
			h.wantSaved("a1")
			if pairs != nil {
				rig.Must(t, h.Trash().Discard(t.Context(), h.Trashed("a")))
			}
			rig.Must(t, h.Reconcile(t.Context()))
			h.WantEmpty()
		}
	})
}

func TestRecreatedVolumeIsNotSavedAsItsPredecessor(t *testing.T) {
	h := newHost(t)
	h.create("early", nfs, namespaceKey, "blog")
	h.create("a", nfs)
	h.repo.During("read", func(context.Context) error { h.DeleteAll("a"); h.create("a", nfs); return nil })
	h.run().fails("shop/a: the volume was deleted")
	h.wantSaved("early1")
}

func TestRollbackInterruptsARead(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		h := newHost(t)
		v := h.create("a", protocol)
		h.MustSnapshot("s", v.ID)
		h.write("a", "a2")
		h.run().ok()
		h.write("a", "a3")
		plan, err := h.Reverter().Plan(t.Context(), rollback.Target{VolumeID: v.ID, Snapshot: "s"})
		rig.Must(t, err)
		wait := h.interrupt("read", func() error { _, err := h.Reverter().Apply(t.Context(), plan.Plan.Request(false)); return err })
		h.run().fails("interrupted by a rollback")
		wait()
		h.run().ok()
		h.wantSaved("a2 a1")
		h.wantTidy()
	})
}

func TestDrainInterruptsAReadAndARestore(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		m, repository := rig.NewMovableHost(t, withTargets), fakebackup.NewRepository()
		h := hostOn(m.Env, repository, monday)
		h.create("a", protocol)
		drainDuring := func(verb string, command func() answer) {
			wait := h.interrupt(verb, func() error { return m.DrainPool(false) })
			command().fails("interrupted by a drain")
			wait()
			h.WantCommands("the schedule of a drained pool", 0, func() { h.schedule.step(t.Context()) })
			_, err := h.Mover().UndoDrain(t.Context(), "tank")
			rig.Must(t, errors.Join(err, h.Reconcile(t.Context())))
			h.step(tick)
			h.wantSaved("a1")
			h.wantTidy()
		}
		drainDuring("read", func() answer { return h.run() })
		if repository.Calls["unlock"] != 1 {
			t.Error("restic's lock would block the next host")
		}
		drainDuring("restore", func() answer { return h.restore(beside("a")) })
		h.WantDatasets("a", "disk", "share")
	})
}

func TestOtherWorkDoesNotDisturbARead(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		h := newHost(t)
		h.create("a", protocol)
		b := h.create("b", protocol)
		h.create("other", protocol, "backup", "none")
		rig.Must(t, h.Pool.TakeSnapshot(dataset("a@.backup.mine")))
		h.repo.During("read", func(ctx context.Context) error {
			h.backups.capture.Scratch.Sweep(ctx, h.pool(), h.now)
			h.DeleteAll("other")
			h.MustSnapshot("s", "tank/a")
			if protocol == iscsi { // a recursive snapshot of the parent includes the clone
				rig.Must(t, h.Pool.TakeSnapshot(h.zfs.Opened+"@foreign"))
			}
			_, _, err := h.Expand(ctx, rig.Larger(b.ID, 2*testSize, 0))
			return errors.Join(err, h.Reconcile(ctx))
		})
		h.run().ok()
		h.WantDatasets("a", "a@.backup.mine", "a@s", "b")
		h = h.replacement()
		h.wantRestored(h.restore(RestoreRequest{}), "a1 b1")
		wantEqual(t, "the size", h.volume("b").SizeBytes, 2*testSize)
	})
}

func TestFullPoolSavesTheNewestSnapshot(t *testing.T) {
	h := newHost(t)
	v := h.create("a", nfs)
	h.MustSnapshot("older", v.ID)
	h.write("a", "a2")
	h.MustSnapshot("newer", v.ID)
	h.write("a", "a3")
	doomed := h.MustSnapshot("doomed", v.ID)
	rig.Must(t, errors.Join(h.Pool.Put(dataset("a"), "refreservation", "2M"), h.Pool.Write(dataset("a"), rig.MiB)))
	h.write("a", "a4")
	h.Pool.Resize(0)

	wait := h.interrupt("read", func() error { return h.DeleteSnapshot(t.Context(), doomed.ID) })
	h.run().fails("no room").fails("the deletion of its snapshot")
	wait()
	b := h.run().fails("was read instead").Backups[0]
	wantEqual(t, "the time", fmt.Sprint(b.Time.Unix()), h.Property(dataset("a@newer"), "creation"))
	h.step(day)
	h.wantStatus("no room", "", "")
	h.wantSaved("a2")

	h.Pool.Resize(rig.GiB)
	h.step(maxPause)
	h.wantStatus("", "", "")
	h.wantSaved("a2 a4")
	h.WantDatasets("a", "a@newer", "a@older")
}

func TestLockedVolumeIsUnlockedOnlyForItsRead(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		h := newHost(t, rig.WithKMS(t))
		h.create("a", protocol, "encryption", "on", "relock", "true")
		h.WantKeyLoaded("a", false)
		h.repo.During("read", func(ctx context.Context) error { defer h.WantKeyLoaded("a", true); return h.Reconcile(ctx) })
		h.run().ok()
		h.WantKeyLoaded("a", false)
		a := h.restore(beside("a"))
		h.wantRestored(a, "a1")
		h.WantKeyLoaded(a.Backups[0].Restored.Name, false)
	})
}

func TestOnlyTheLatestActiveCopyIsBackedUp(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.step(0)
	h.pool().SetRole(record.Role{Revision: 1, Lineage: record.Lineage{Generation: 1}})
	h.write("a", "a2")
	h.step(-day)
	h.wantSaved("a1 a2")

	h.pool().SetRole(record.Role{Revision: 2}) // the former active copy
	h.write("a", "stale")
	h.step(2 * day)
	h.wantStatus("a promoted copy", "", "")

	h.pool().SetRole(record.Role{Revision: 3, IsStandby: true})
	h.now = h.now.Add(day)
	h.WantCommands("the schedule of a standby", 0, func() { h.schedule.step(t.Context()) })
	h.wantStatus("", "", "")
	h.run().fails("backs up nothing")
	h.restore(beside("a")).fails("standby")
	h.wantSaved("a1 a2")
}

func TestCloneHasItsOwnBackups(t *testing.T) {
	h := newHost(t)
	v := h.create("a", nfs)
	h.run().ok()
	h.MustCreate(rig.From(rig.With(rig.Request("A clone", nfs), "backup", "offsite"), rig.OfVolume(v.ID)))
	h.write("a", "a2")
	h.run().ok()
	h.wantSaved("a1 a2 a1")
	h = h.replacement()
	clone := h.restore(RestoreRequest{}).ok().Backups[1]
	wantEqual(t, "the ID", clone.Restored.ID, clone.Volume)
	h.WantData(strings.TrimPrefix(clone.Volume, "tank/"), nfs, "a1")
}

func TestUnknownChangesDoNotCountAsIdle(t *testing.T) {
	h := newHost(t)
	h.create("early", nfs, namespaceKey, "blog")
	h.create("a", nfs)
	h.create("b", nfs)
	h.run("b").ok()
	h.Pool.Observe(func(c fakezfs.Call) {
		if c.Verb == "destroy" && strings.HasPrefix(c.Name, dataset("early@")) { // the snapshot of shop comes next
			h.write("b", "b2")
			h.Pool.FailNth(1, rig.ErrKilled)
		}
	})
	h.run().fails("shop/b")
	h.wantSaved("early1 b1")
}

func TestUnreadablePoolFailsARunOfAllVolumes(t *testing.T) {
	h := newHost(t, rig.SecondPool)
	h.create("a", nfs)
	h.run().fails("tank/other")
	h.run("a").ok()
	h.wantSaved("a1 a1")
}

func TestInterruptionWaitsForRestic(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.repo.During("read", func(ctx context.Context) error {
		rig.WantKind(t, h.pool().InterruptJobs(ctx, volume.ID{}, "a test"), context.Canceled, "tank/a has not stopped")
		return nil
	})
	h.run().fails("interrupted by a test")
}
