package backup

import (
	"context"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
	"github.com/tarn-csi/tarn/test/fake/fakebackup"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// withTwoBackups returns a host whose volume has the backups a1 and a2, and keeps two.
func withTwoBackups(t *testing.T, protocol string) *host {
	h := newHost(t)
	h.create("a", protocol, "backups", "last=2,daily=1")
	h.step(0)
	h.write("a", "a2")
	h.run().ok()
	return h
}

// rotNewestReceipt damages the receipt of the last backup.
func (h *host) rotNewestReceipt() {
	for _, s := range h.repo.Stored {
		if r, err := catalog.Decode([]byte(s.Content)); err == nil && len(r.Backups) > 0 && r.Backups[0].Time.Equal(h.now) {
			h.repo.Rotten[s.Content] = true
		}
	}
}

func TestOnlyInitCreatesARepository(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.repo.Fail("list", restic.ErrNoRepository)
	h.step(0)
	h.wantStatus(restic.ErrNoRepository.Error(), "", "")
	h.wantCalls("init", 0)
	h.repo.During("list", func(context.Context) error { return restic.ErrWrongPassword })
	h.answer(h.backups.Init(t.Context(), InitRequest{}, silent)).fails(restic.ErrWrongPassword.Error())
	h.answer(h.backups.Init(t.Context(), InitRequest{}, silent)).ok().warns("already existed")
	h.step(tick)
	h.wantSaved("a1")
}

func TestCommandsDoNotGuessATarget(t *testing.T) {
	h := withTwoBackups(t, nfs)
	h.forget(New(Config{}), ForgetRequest{}).fails("no backup target")
	s := New(Config{Targets: []*target.Target{{Name: "x", Repository: h.repo}, {Name: "y", Repository: h.repo}}, Now: h.backups.cfg.Now, Log: storage.Quiet()})
	h.forget(s, ForgetRequest{}).fails("--target with one of x, y")
	h.repo.During("list", func(context.Context) error { return errNetwork })
	wantEqual(t, "backups of the other target", len(h.answer(s.List(t.Context(), Scope{}, silent)).fails("target x").Backups), 2)
}

func TestDamagedVolumeIsReadAgain(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		h := withTwoBackups(t, protocol)
		h.repo.Rotten["a2"] = true
		h.verify().fails("lost data")
		h.wantSaved("a1 a2!")
		a := h.restore(beside("a")).warns("an older one is used")
		h.wantRestored(a, "a1")
		h.DeleteAll(a.Backups[0].Restored.Name)

		h.repo.During("read", func(context.Context) error { return errNetwork })
		h.step(tick)
		h.wantStatus("network", "", "lost data")
		wantEqual(t, "the mark", h.volume("a").LastBackup(), monday)
		h.step(maxPause)
		h.wantSaved("a1 a2! a2")
		h.verify().ok()
		h.wantSaved("a1 a2 a2")
		h.wantStatus("", "", "")
	})
}

func TestIdleVolumeDoesNotReuseDamagedData(t *testing.T) {
	h := withTwoBackups(t, nfs)
	h.write("a", "a3")
	h.repo.During("read", func(context.Context) error { h.Pool.FailNth(2, errNetwork); return nil }) // the bookmark stays
	h.run().ok()
	h.repo.Rotten["a3"] = true
	h.verify().fails("lost data")
	h.write("a", "a2") // like a rollback to the bookmark's state
	wantEqual(t, "unchanged", h.run().ok().Backups[0].Unchanged, true)
	h.wantSaved("a2 a3! a2")
}

func TestLastingDamageStopsPruningUntilItIsForgotten(t *testing.T) {
	h := withTwoBackups(t, nfs)
	h.repo.Rotten["a2"] = true
	h.write("a", "a3")
	h.step(day)
	h.wantStatus("", "", "lost data")
	h.wantCalls("prune", 0)
	h.forget(h.backups, ForgetRequest{Damaged: true}).ok()
	h.wantSaved("a3")
	h.wantStatus("", "", "")
	h.verify().ok()
}

func TestUnrepairedDamageStopsAllRemovals(t *testing.T) {
	h := withTwoBackups(t, nfs)
	h.repo.Rotten["a2"], h.repo.Hidden["a2"] = true, true
	h.repo.During("repair", func(context.Context) error { return errNetwork })
	h.verify().fails("cannot repair")
	h.restart()
	h.run().ok().warns("keeps all backups")
	h.forget(h.backups, ForgetRequest{Expired: true}).fails("is damaged")
	h.step(day)
	h.step(tick)
	h.wantSaved("a1 a2! a2! a2! a2")
}

func TestFailedCheckIsNotAVerification(t *testing.T) {
	h := withTwoBackups(t, nfs)
	h.repo.Fail("check", errNetwork)
	h.verify().fails("network")
	h.wantCalls("receipt", 2)
	h.wantCalls("repair", 0)
}

func TestSimultaneousVerificationHidesNoFinding(t *testing.T) {
	h := withTwoBackups(t, nfs)
	h.repo.During("receipt", func(ctx context.Context) error {
		h.repo.Rotten["a2"], h.now = true, h.now.Add(-time.Second)
		h.answer(h.machine().Verify(ctx, VerifyRequest{}, silent)).fails("lost data")
		return nil
	})
	h.verify().fails("lost data")
	h.run().ok()
	h.wantSaved("a1 a2! a2")
	h.verify().ok()
}

func TestDataWithoutAnyReceiptIsRemovedOnlyOnRequest(t *testing.T) {
	h := withTwoBackups(t, nfs)
	h.create("b", nfs)
	h.repo.During("receipt", func(context.Context) error { return errNetwork })
	h.run("b").fails("network")
	h.DeleteAll("b")
	h.forget(h.machine(), ForgetRequest{Damaged: true}).ok().warns("") // the run might still be active
	h.step(8 * day)
	h.forget(h.backups, ForgetRequest{Scope: named("a"), Damaged: true}).ok().warns("")
	h.list().warns("1 restic snapshots without a receipt")
	h.forget(h.backups, ForgetRequest{Damaged: true}).ok().warns("1 restic snapshots without a receipt")
	h.wantSaved("a2 a2")
	h.wantTidy()
}

func TestUnreadableReceiptIsNeverIgnored(t *testing.T) {
	h := withTwoBackups(t, nfs)
	h.rotNewestReceipt()
	h.restart()
	h.list().warns("cannot read receipt")
	h.wantRestored(h.restore(beside("a")).fails("backups may be missing"), "a1")
	h.run("a").ok().warns("may need their data")
	h.forget(h.backups, ForgetRequest{Damaged: true}).fails("tarn backup verify")
	h.verify().fails("lost data")
	h.forget(h.backups, ForgetRequest{Scope: named("a"), Damaged: true}).fails("may need their data")
	h.wantCalls("forget", 0)
	h.forget(h.backups, ForgetRequest{Damaged: true}).ok().warns("1 unreadable receipts")
	h.wantSaved("a1 a2")
	h.wantTidy()
}

func TestDaemonRescuesAReceiptFromItsCache(t *testing.T) {
	h := withTwoBackups(t, nfs)
	h.rotNewestReceipt()
	h.verify().fails("lost data")
	h.wantSaved("a1 a2")
}

func TestConcurrentRemovalIsNotDamage(t *testing.T) {
	h := withTwoBackups(t, nfs)
	h.restart()
	h.repo.During("dump", func(context.Context) error { h.forget(h.machine(), ForgetRequest{Before: h.now}).ok(); return nil })
	h.list().ok().warns("")
	h.wantSaved("a2")
}

// `restic tag` and `restic copy` change the IDs of snapshots.
func TestDataWithAnotherIDIsReportedAndKept(t *testing.T) {
	h := withTwoBackups(t, nfs)
	for _, id := range h.repo.Tagged(catalog.DataTag) {
		h.repo.Add(h.repo.Stored[id], "")
		delete(h.repo.Stored, id)
	}
	h.run().ok().warns("shop/a is gone")
	h.wantSaved("! ! a2")
	h.wantCalls("forget", 0)
	h.forget(h.backups, ForgetRequest{Damaged: true}).ok()
	h.wantSaved("a2")
	h.wantTidy()
}

func TestTheOnlyDataOfAVolumeOutlastsItsDamagedBackups(t *testing.T) {
	h := withTwoBackups(t, nfs)
	for _, id := range h.repo.Tagged(catalog.DataTag) {
		h.repo.Add(h.repo.Stored[id], "")
		delete(h.repo.Stored, id)
	}
	h.forget(h.backups, ForgetRequest{Damaged: true}).ok()
	wantEqual(t, "snapshots with data", len(h.repo.Tagged(catalog.DataTag)), 2)
}

func TestAnotherMachineMaintainsAnAppendOnlyTarget(t *testing.T) {
	h := withTwoBackups(t, nfs)
	h.appendOnly = true
	h.connect()
	h.step(day)
	h.wantStatus("", "", "")
	h.forget(h.backups, ForgetRequest{Expired: true}).fails("append-only")
	h.repo.Rotten["a2"] = true
	h.verify().fails("append-only")
	h.step(day)
	h.wantStatus("", "", "a machine that may delete")
	for _, verb := range []string{"forget", "prune", "repair"} {
		h.wantCalls(verb, 0)
	}
	h.answer(h.machine().Verify(t.Context(), VerifyRequest{}, silent)).fails("lost data")
	h.step(day)
	h.answer(h.machine().Verify(t.Context(), VerifyRequest{}, silent)).ok()
	h.wantSaved("a1 a2 a2 a2 a2")
	h.forget(h.machine(), ForgetRequest{Expired: true}).ok()
	h.wantSaved("a2 a2")
	h.wantCalls("prune", 1)
}

func TestForgetRemovesOnlyWhatWasConfirmed(t *testing.T) {
	h := withTwoBackups(t, nfs)
	foreign := h.repo.Add(fakebackup.Snapshot{Tags: []string{"laptop"}}, "")
	req := ForgetRequest{Scope: named("shop/a")}
	for _, b := range h.answer(h.backups.Forget(t.Context(), req, silent)).ok().Backups {
		req.Confirmed = append(req.Confirmed, b.ID)
	}
	h.forget(h.backups, ForgetRequest{Scope: named("shop/a", "shop/typo")}).fails("shop/typo")
	h.wantSaved("a1 a2")
	h.run().ok()
	req.Apply = true
	h.answer(h.backups.Forget(t.Context(), req, silent)).ok()
	h.wantSaved("a2")

	h.forget(h.backups, ForgetRequest{Scope: named("shop/a")}).ok()
	wantEqual(t, "only the foreign snapshot is left", len(h.repo.Stored) == 1 && h.repo.Stored[foreign].Tags != nil, true)
	h.step(tick)
	h.wantSaved("a2")
}

func TestChangesTakeTurns(t *testing.T) {
	h := withTwoBackups(t, nfs)
	h.repo.During("receipt", func(ctx context.Context) error {
		h.list().ok()
		ctx, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		defer cancel()
		h.answer(h.backups.Forget(ctx, ForgetRequest{}, silent)).fails("deadline")
		return nil
	})
	h.run().ok()
}
