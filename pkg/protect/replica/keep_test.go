package replica_test

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/poll"
)

// This file tests that a standby never destroys the only copy of some data.

func refusesARewoundSender(t *testing.T, a, b *host) {
	a.create("share", "idle")
	a.sync()
	rewind := a.Checkpoint()
	a.write("share", "newer")
	a.create("new")
	a.must(a.pool.Sync(t.Context()))
	rewind()
	a.start()
	for range 4 {
		wantError(t, a.pool.Sync(t.Context()), "may be newer")
	}
	a.wantConcern("tarn pool accept", "has a standby of generation 0, last round: 2", "only in this copy: new")
	b.wantConcern("refuses the rounds")
	wantError(t, b.pool.Promote(t.Context()), "possibly with older data")
	wantError(t, a.pool.PromoteAgain(t.Context()), "may be newer")
	b.accept()
	a.sync()
	b.wantDiverged("new", "newer")
	a.wantConcern()
	b.wantConcern()
	_, err := b.pool.Repairs().Accept(t.Context(), false)
	wantError(t, err, "no copy of pool tank that conflicts")
}

func TestRewoundSenderNeverCatchesUp(t *testing.T) {
	a, b := newFakeHosts(t)
	c := a.addThird()
	a.create("share", "failing")
	a.sync()
	rewind := a.Checkpoint()
	a.fake().NoRoom = a.child("failing")
	a.write("share", "newer")
	wantError(t, a.pool.Sync(t.Context()), "no room")
	rewind()
	a.fake().NoRoom = ""
	wantError(t, a.pool.Sync(t.Context()), "may be newer")
	a.swapPeers()
	for range 3 {
		a.must(a.pool.Sync(t.Context()))
	}
	a.swapPeers()
	wantError(t, a.pool.Sync(t.Context()), "may be newer")
	a.swapPeers()
	a.must(a.migrate(t.Context(), time.Hour))
	c.swapPeers()
	wantError(t, c.pool.Sync(t.Context()), "may be newer")
	b.wantData("share", "newer")
}

func keepsVanishedVolumes(t *testing.T, a, b *host) {
	a.create("disk", "share", "reused")
	a.set("disk", publication)
	a.snapshot("disk@s")
	a.write("reused", "the first of its name")
	a.sync()
	mounted := record.ExportIDOf(a.get("disk"))
	for _, name := range []string{"disk", "share", "reused"} {
		a.lose(name)
	}
	a.create("reused")
	a.must(a.pool.Sync(t.Context()))
	b.start()
	a.must(a.pool.Sync(t.Context()))
	a.wantConcern("have vanished", "disk", "share")
	b.wantConcern("have vanished")
	b.wantDiverged("the first of its name")

	wantError(t, b.pool.Repairs().Discard(t.Context(), "reused"), "no vanished volume")
	wantError(t, a.pool.Repairs().Discard(t.Context(), "reused"), "has no standby")
	b.must(b.pool.Repairs().Discard(t.Context(), "share"))
	b.must(b.pool.Repairs().Restore(t.Context(), "tank/disk"))
	if a.wantData("disk", "disk"); record.ExportIDOf(a.get("disk")) == mounted || record.HasPublications(a.get("disk")) || !record.IsMarked(a.get("disk@s")) {
		t.Error("the restored volume has its old identity, or lacks its snapshot")
	}
	a.sync()
	a.wantStreams(0, 0, 0)
	a.wantConcern()
}

func TestInterruptedRestoreOfAnEncryptedCloneCanBeRepeated(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("secret")
	a.snapshot("secret@s")
	a.clone("secret@s", "clone")
	data := noise()
	a.write("clone", data)
	a.sync()
	a.lose("clone")
	a.must(a.pool.Sync(t.Context()))
	a.rekey("secret")
	b.alter = cutShort
	wantError(t, b.pool.Repairs().Restore(t.Context(), "clone"), "incomplete")
	b.wantConcern("have vanished")
	b.alter = nil
	key := record.KeyProperties(a.get("secret"))[volume.PropKey]
	b.must(b.pool.Repairs().Restore(t.Context(), "clone"))
	if a.wantData("clone", data); record.KeyProperties(a.get("secret"))[volume.PropKey] != key {
		t.Error("the restore has changed the key of the origin")
	}
	for range 2 {
		a.write("clone", "later")
		a.write("secret", "later")
		a.sync()
	}
	b.wantUsable()
}

func TestPromotionServesAVanishedVolume(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share")
	a.sync()
	a.lose("share")
	a.must(a.pool.Sync(t.Context()))
	b.promote()
	b.wantData("share", "share")
	b.wantConcern()
}

func TestDeletionThatAPromotionHasUndoneIsForgotten(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share")
	a.sync()
	a.remove("share")
	b.promote()
	b.must(b.migrate(t.Context(), time.Hour))
	a.lose("share")
	a.must(a.pool.Sync(t.Context()))
	b.wantData("share", "share")
}

// Version 0.6.0 has put a volume into the standby's trash if its sender did not list its deletions.
func TestAnUnexplainedVolumeStaysUntilItExpires(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share")
	a.sync()
	a.lose("share")
	b.set("share", "tarn:vanished=unexplained")
	b.set("share", `tarn:deleted={"until":"2999-01-01T00:00:00Z"}`)
	tombstone := b.trash("share")
	a.must(a.pool.Sync(t.Context()))
	b.wantData(tombstone, "share")
	b.set(tombstone, `tarn:deleted={"until":"2020-01-01T00:00:00Z"}`)
	a.must(a.pool.Sync(t.Context()))
	b.wantData(tombstone, "")
}

// The stream of the clone follows those of its origin.
func keepsWhatHasArrived(t *testing.T, a, b *host) {
	a.create("deleted")
	a.sync()
	a.set("deleted", "tarn:deleted={}")
	tombstone := a.trash("deleted")
	a.create("share")
	a.snapshot("share@s")
	a.write("share", "whole")
	a.set("share", "refreservation=1048576")
	a.clone("share@s", "clone")
	a.write("clone", "half")
	a.snapshot("clone@half")
	ctx, die := context.WithCancel(t.Context())
	defer die()
	a.alter = func(s zfs.SendSpec, r io.Reader) io.Reader {
		if strings.HasSuffix(s.From, "@half") {
			die()
		}
		return r
	}
	wantError(t, a.pool.Sync(ctx), "canceled")
	b.start()
	b.promote()
	b.wantData("share", "whole")
	b.wantValues(b.child("share"), "sharenfs=off sharesmb=off refreservation=1048576")
	b.wantValues(b.child("share@s"), `tarn:name="snapshot"`)
	b.wantValues(b.child(tombstone), "tarn:deleted={}")
	b.wantDiverged("half")
}

// readerThen is an empty stream that calls a function.
type readerThen func()

func (f readerThen) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func keepsForeignSnapshots(t *testing.T, a, b *host) {
	a.create("share")
	a.sync()
	for _, name := range []string{"share@foreign", "share@foreign-held"} {
		if b.snapshot(name); strings.HasSuffix(name, "held") {
			b.Hold(b.child(name))
		}
		a.write("share", name)
		a.sync()
		a.wantStreams(0, 1, 0)
	}
	b.get("share@foreign")

	a.write("share", noise())
	a.alter = func(_ zfs.SendSpec, r io.Reader) io.Reader {
		return io.MultiReader(io.LimitReader(r, 600<<10), readerThen(func() {
			poll.Until(t, "a resume token", func() bool { return b.get("share").ResumeToken() != "" })
			b.snapshot("share@foreign-during")
		}), r)
	}
	wantError(t, a.pool.Sync(t.Context()), "share@foreign-during during the stream")
	a.alter = nil
	a.sync()
	a.wantStreams(0, 1, 0)
	b.wantDiverged()
}

func TestForeignSnapshotThatBlocksARawStreamIsNamed(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("secret")
	a.sync()
	b.snapshot("secret@foreign")
	a.sync()
	b.get("secret@foreign")
	a.write("secret", "new")
	a.sync()
	if !slices.ContainsFunc(b.log.AllEntries(), func(e *logrus.Entry) bool { return e.Data["snapshot"] == b.child("secret@foreign") }) {
		t.Error("the snapshot was destroyed silently")
	}
	b.snapshot("secret@foreign")
	b.Hold(b.child("secret@foreign"))
	a.write("secret", "newer")
	wantError(t, a.pool.Sync(t.Context()), "secret@foreign, which has a hold")
	b.wantDiverged()
}

// The standby on the third host has a later round than the promoted one.
func TestThirdHostKeepsWhatThePromotedCopyLacks(t *testing.T) {
	a, b := newFakeHosts(t)
	c := a.addThird()
	a.create("share")
	a.sync()
	a.write("share", "only on the third host")
	a.swapPeers()
	a.must(a.pool.Sync(t.Context()))
	a.isOff.Store(true)
	if plan, err := b.pool.PlanPromotion(t.Context()); err != nil || len(plan.Rivals) != 2 {
		t.Errorf("the plan does not show the newer copy: %+v, %v", plan, err)
	}
	b.promote()
	b.swapPeers()
	b.must(b.pool.Sync(t.Context()))
	c.wantDiverged("only on the third host")
}

func TestOlderBackupDoesNotReplaceTheLastCopy(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("share", "disk")
	a.snapshot("share@foreign")
	a.write("share", "newer than the backup")
	a.snapshot("disk@s")
	a.sync()
	a.rollBack("share@foreign")
	a.must(a.Rename(t.Context(), a.child("share"), "tank/backup"))
	a.destroyAfter("disk", "") // `zfs destroy -r` stops at the busy disk
	a.must(a.pool.Sync(t.Context()))
	a.must(a.Rename(t.Context(), "tank/backup", a.child("share")))
	a.sync()
	b.wantDiverged("disk", "newer than the backup")
}

// ZFS finds the snapshot of a resumed stream by its GUID, even if another volume has taken the name.
func TestResumedStreamNeverGetsTheKeyOfANewVolume(t *testing.T) {
	a, b := newFakeHosts(t)
	a.create("secret")
	a.sync()
	a.write("secret", noise())
	a.failRound(cutShort)

	// The stream of the disk replaces the volume while the resumed stream waits for its key.
	a.create("disk")
	a.keyLock.Lock()
	replace := sync.OnceFunc(func() {
		defer a.keyLock.Unlock()
		a.trash("secret")
		a.create("secret")
	})
	a.onSend = func(context.Context) { replace() }
	err := a.pool.Sync(t.Context())
	b.wantUsable()
	wantError(t, err, "the volume was replaced during the round")

	a.sync()
	b.wantUsable()
}
