package replica_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/fake/fakestream"
)

// This file tests that the trouble of one volume spares the others, and ends.

func TestBusyDiskBlocksNothing(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("disk", "share")
	a.sync()
	b.fake().SetFault(b.child("disk"), fakestream.Busy)
	a.remove("disk")
	a.write("share", "new")
	a.must(a.pool.Sync(t.Context()))
	a.wantConcern("md127")
	b.promote()
	b.wantData("share", "new")
}

func TestUnreadableSnapshotIsNotResumed(t *testing.T) {
	a, _ := newFakeHosts(t)
	a.create("share")
	a.sync()
	a.write("share", "on a bad sector")
	a.fake().SetFault(a.child("share"), fakestream.Unreadable)
	wantError(t, a.pool.Sync(t.Context()), "the sender cannot read it")
	a.fake().SetFault(a.child("share"), fakestream.None)
	a.sync()
	a.wantStreams(0, 1, 0)
}

func TestMismatchedVolumeIsSentInFull(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share")
	a.sync()
	b.fake().SetFault(b.child("share"), fakestream.Mismatched)
	a.write("share", noise())
	wantError(t, a.pool.Sync(t.Context()), "sends it in full")
	a.failRound(cutShort)
	b.wantData("share", "share")
	a.sync()
	a.wantStreams(0, 1, 1)
}

func TestFullStreamsOfAFailingVolumeAreLimited(t *testing.T) {
	a, _ := newFakeHosts(t)
	a.create("share")
	a.fake().SetFault(a.child("share"), fakestream.Unreadable)
	for range 6 {
		a.failRound(nil)
	}
	a.wantStreams(3, 0, 0)
	a.fake().SetFault(a.child("share"), fakestream.None)
	wantError(t, a.pool.Sync(t.Context()), "tarn pool resend")
	wantError(t, a.pool.Repairs().Resend(t.Context(), "typo"), "has no volume")
	for range 2 {
		a.sent = nil
		a.must(a.pool.Repairs().Resend(t.Context(), a.child("share")))
		a.wantStreams(1, 0, 0)
		a.wantEqual()
	}
}

func (h *host) wantDamaged(name string) {
	h.t.Helper()
	if c, err := h.pool.Verify(h.t.Context()); err != nil || len(c.Faults) != 1 || !slices.Equal(c.Damaged, []string{name}) {
		h.t.Fatalf("got %+v, %v, want damage in %s", c, err, name)
	}
	h.start()
	h.wantConcern("are damaged", name)
}

func TestDamagedSnapshotIsRepairedBeforeAHandover(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share", "disk")
	a.snapshot("share@s")
	a.write("share", noise())
	a.sync()
	b.fake().SetFault(b.child("share@s"), fakestream.Unreadable)
	b.wantDamaged("share")
	b.must(b.SetAll(t.Context(), b.parent, settings("available=1000")))
	wantError(t, a.pool.Sync(t.Context()), "beside the old copy")
	b.must(b.Inherit(t.Context(), b.parent, "available"))
	a.alter = cutShort
	wantError(t, a.migrate(t.Context(), time.Hour), "no current and usable copy")
	a.alter = nil
	a.sync()
	b.wantUsable()
	b.wantConcern()
}

func TestPromotionInterruptsAVerification(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share")
	a.sync()
	reading, ended := make(chan bool), make(chan error, 1)
	b.onSend = func(ctx context.Context) {
		close(reading)
		select {
		case <-ctx.Done():
		case <-time.After(time.Minute):
		}
	}
	go func() {
		_, err := b.pool.Verify(t.Context())
		ended <- err
	}()
	<-reading
	b.promote()
	wantError(t, <-ended, "a promotion")
}
