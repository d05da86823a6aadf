package replica_test

import (
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// scenarios run on the fake and on real ZFS.
var scenarios = map[string]func(t *testing.T, a, b *host){
	"Changes": followsChanges, "Interruptions": resumesStreams, "Rollbacks": followsRollbacks, "WayBack": keepsDivergedData, "Keys": followsKeys,
	"Rewind": refusesARewoundSender, "Vanished": keepsVanishedVolumes, "Arrived": keepsWhatHasArrived, "SnapshotTool": keepsForeignSnapshots, "Properties": copiesProperties,
	"Schedules": followsSchedules, "Backups": dropsBackups,
}

func TestScenarios(t *testing.T) {
	for name, scenario := range scenarios {
		t.Run(name, func(t *testing.T) {
			a, b := newFakeHosts(t)
			scenario(t, a, b)
		})
	}
}

func followsChanges(t *testing.T, a, b *host) {
	a.create("share", "disk", "doomed")
	a.set("share", "refquota=8388608 compression=lz4 "+publication)
	a.snapshot("share@s")
	a.clone("share@s", "clone")
	a.sync()
	a.wantStreams(3, 2, 0)
	if record.FilesystemIDOf(b.get("share")) == "" {
		t.Error("the copy of a published filesystem has no ID")
	}

	a.must(a.Inherit(t.Context(), a.child("share"), "tarn:node.node-1"))
	a.set("share", "refquota=none")
	a.rename("share@s", "share@.deleted.1")
	a.must(a.DestroyDeferred(t.Context(), a.child("share@.deleted.1")))
	tombstone := a.trash("share")
	a.create("share")
	a.remove("doomed")
	a.write("disk", "written before the snapshot of another tool")
	a.snapshot("disk@foreign")
	a.sync()
	a.wantStreams(1, 1, 0)
	if deferred, _ := b.get(tombstone + "@.deleted.1").Value("defer_destroy"); deferred != "on" {
		t.Error("the deleted snapshot would outlive its clone")
	}
}

// noise returns data that does not compress.
func noise() string {
	data := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte(zfs.NewKey())).Read(data)
	return string(data)
}

func cutShort(_ zfs.SendSpec, r io.Reader) io.Reader { return io.LimitReader(r, 600<<10) }

func damage(_ zfs.SendSpec, r io.Reader) io.Reader {
	return io.MultiReader(io.LimitReader(r, 600<<10), strings.NewReader("damage"), r)
}

func (h *host) failRound(alter func(zfs.SendSpec, io.Reader) io.Reader) {
	h.t.Helper()
	h.alter = alter
	wantError(h.t, h.pool.Sync(h.t.Context()), "no current and usable copy")
	h.alter = nil
}

func resumesStreams(_ *testing.T, a, b *host) {
	a.create("share", "doomed")
	a.set("share", "refquota=524288")
	a.snapshot("share@s")
	a.sync()
	a.set("share", "refquota=8388608")
	a.create("disk")
	a.clone("share@s", "clone")
	for _, name := range []string{"share", "doomed", "disk", "clone"} {
		a.write(name, noise())
	}
	a.failRound(damage)
	b.wantData("share", "share")
	b.wantUsable()

	a.trash("share")
	a.remove("doomed")
	a.create("doomed")
	a.sync()
	a.wantStreams(1, 3, 3)
}

func followsRollbacks(t *testing.T, a, b *host) {
	a.create("disk", "share", "looked-at")
	a.snapshot("disk@s")
	a.snapshot("share@foreign")
	a.write("disk", "later")
	a.write("share", "later")
	a.sync()
	a.rollBack("disk@s")
	a.rollBack("share@foreign")
	a.write("disk", noise())
	b.snapshot("looked-at@foreign")
	b.write("looked-at", "changed on the standby")
	a.failRound(cutShort)
	b.wantData("disk", "later")
	a.sync()
	a.wantStreams(0, 1, 1)
	b.wantDiverged()
	if _, isClone := b.get("disk").Value("origin"); isClone {
		t.Error("the volume has become a clone")
	}
}

// promote switches the other host off, promotes this one, and starts the other host again.
func (h *host) promote() {
	h.t.Helper()
	h.other.isOff.Store(true)
	h.must(h.pool.Promote(h.t.Context()))
	h.other.start()
	if h.must(h.other.pool.Check(h.t.Context())); !h.other.isWithdrawn.Load() || h.other.pool.Status().Role != report.RoleStandby {
		h.t.Fatal("the old host still serves the pool")
	}
}

func keepsDivergedData(t *testing.T, a, b *host) {
	a.create("disk", "share", "idle")
	a.set("share", publication)
	a.set("disk", publication+` tarn:content={"written":true,"formatter":"node-1"}`)
	a.snapshot("share@s")
	a.sync()
	a.write("disk", "lost disk")
	a.write("share", "lost share")
	a.create("new")
	b.promote()
	disk, share := b.get("disk"), b.get("share")
	content, _ := record.StoredContent(disk)
	if record.ExportIDOf(disk)[:25] == record.ExportIDOf(a.get("disk"))[:25] || record.FilesystemIDOf(share) == record.FilesystemIDOf(a.get("share")) ||
		record.HasPublications(disk) || content.Format() != volume.FormatNever {
		t.Errorf("a node could continue on the promoted copy, or format it: %v %v", disk, share)
	}
	b.write("disk", "after the promotion")
	b.onDrain = func() { b.write("share", "the last write") }
	b.must(b.migrate(t.Context(), time.Hour))
	b.wantStreams(0, 3, 0)
	a.wantEqual()
	a.wantDiverged("lost disk", "lost share", "new")
}

func followsKeys(t *testing.T, a, b *host) {
	a.create("secret", "disk-secret")
	if a.CheckEncryptedStreams() != nil {
		wantError(t, a.pool.Sync(t.Context()), "upgrade to 2.2.8")
		a.wantStreams(0, 0, 0)
		return
	}
	a.snapshot("secret@s")
	a.clone("secret@s", "clone")
	a.sync()

	// Only the stream of the clone arrives, and changes the key of its origin. The other keys change before the resume.
	a.rekey("secret")
	a.rekey("disk-secret")
	a.create("new-secret")
	for _, name := range []string{"secret", "disk-secret", "new-secret"} {
		a.write(name, noise())
	}
	a.failRound(cutShort)
	b.wantUsable()
	a.rekey("disk-secret")
	a.rekey("new-secret")
	a.sync()

	a.write("secret", "lost")
	b.promote()
	b.write("secret", "after the promotion")
	b.rekey("secret")
	a.keepsLoadedKeyWithoutKMS("secret")
	b.sync()
	a.wantUsable()
	a.wantDiverged("lost")
}

func copiesProperties(t *testing.T, a, b *host) {
	b.must(b.SetAll(t.Context(), zfs.PoolOf(b.parent), settings("sharesmb=on")))
	a.must(a.SetAll(t.Context(), a.parent, settings("xattr=sa com.sun:auto-snapshot=true dedup=on org:gone=soon tarn:keyfile=rotated")))
	a.create("share")
	a.sync()
	b.wantValues(b.child("share"), "sharenfs=off sharesmb=off")
	b.wantValues(b.parent, "dedup=on com.sun:auto-snapshot=")
	a.must(errors.Join(a.Inherit(t.Context(), a.parent, "dedup"), a.Inherit(t.Context(), a.parent, "org:gone")))
	a.must(a.migrate(t.Context(), time.Hour))
	parent, err := a.Get(t.Context(), a.parent)
	a.must(err)
	xattr, _ := parent.Value("xattr") // some versions print sa as on
	b.wantValues(b.parent, "com.sun:auto-snapshot=true dedup=off org:gone= xattr="+xattr)
	b.must(b.Inherit(t.Context(), b.parent, "com.sun:auto-snapshot"))
	b.must(b.migrate(t.Context(), time.Hour))
	a.wantValues(a.parent, "com.sun:auto-snapshot= tarn:keyfile=")
}
