package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restore"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakebackup"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// wantUsable checks that a restored volume has its size, is safe from formatting, and can be published.
func (h *host) wantUsable(name string) {
	h.T.Helper()
	v := h.volume(name)
	wantEqual(h.T, "the size", v.SizeBytes, testSize)
	req := rig.To(volume.Volume{ID: v.ID.String()}, rig.NodeA)
	if v.DatasetKind() == volume.Disk {
		content, _ := record.StoredContent(v.Dataset)
		wantEqual(h.T, "the disk counts as written", content.Written, true)
		req.Capability = rig.AsBlock(volume.SingleNodeWriter)
	} else {
		wantEqual(h.T, "the quota", v.Dataset.Bytes("refquota"), testSize)
	}
	h.MustPublish(req)
}

func TestEmptyHostGetsTheVolumeBack(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		h := newHost(t)
		rig.Must(t, h.Pool.Put(rig.Parent, "compression", "zstd"))
		v := h.create("a", protocol, "snapshots", "hourly=2", "backups", "weekly=3", "zfs.sync", "disabled")
		rig.Must(t, h.Modify(t.Context(), v.ID, map[string]string{"zfs.sync": "standard"}))
		h.run().ok()
		old := h.volume("a")

		h = h.replacement()
		h.restore(RestoreRequest{DryRun: true}).ok()
		h.WantDatasets()
		h.wantRestored(h.restore(RestoreRequest{}).warns(""), "a1")
		h.wantUsable("a")
		describe := func(v *record.Volume) string {
			return fmt.Sprint(v.Name, v.Request, v.Policy, v.ClaimedBytes(), record.ReadOwner(v.Dataset))
		}
		wantEqual(t, "the volume", describe(h.volume("a")), describe(old))
		wantEqual(t, "the UUID is new", h.volume("a").UUID != old.UUID, true)
		wantEqual(t, "the properties", fmt.Sprint(h.OwnProperties("a", catalog.Properties...)), fmt.Sprint(map[string]string{"compression": "zstd", "sync": "standard"}))
	})
}

func TestARestoredDiskSyncsOnlyOnceItIsWritten(t *testing.T) {
	h := newHost(t)
	h.create("a", iscsi, "zfs.sync", "always")
	h.run().ok()
	h = h.replacement()
	h.wantRestored(h.restore(RestoreRequest{}), "a1")
	wantEqual(t, "sync during the restore", h.zfs.SyncOfDevice, "standard")
	wantEqual(t, "sync afterwards", h.OwnProperties("a", "sync")["sync"], "always")
}

func TestRestoreNeverOverwrites(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.run().ok()
	h.write("a", "a2")
	h.restore(RestoreRequest{Scope: named("shop/a")}).fails("never overwrites")
	h.restore(RestoreRequest{At: h.now}).fails("never overwrites")
	h.wantRestored(h.restore(RestoreRequest{}).warns("keeps its present data"), "a2")

	h.DeleteAll("a")
	h.repo.During("restore", func(context.Context) error { h.create("a", nfs); h.write("a", "new"); return nil })
	h.restore(RestoreRequest{}).fails("exists")
	h.restore(RestoreRequest{}).fails("never overwrites")
	h.WantData("a", nfs, "new")
	h.WantDatasets("a")
}

func TestRestoreCanBeRepeatedAfterTheFirstBackupOfItsVolume(t *testing.T) {
	h, req := withTwoBackups(t, nfs).replacement(), RestoreRequest{Scope: named("shop/a")}
	h.restore(req).ok()
	h.run().ok()
	h.wantRestored(h.restore(req).ok().warns("keeps its present data"), "a2")
	h.MustPublish(rig.To(volume.Volume{ID: "tank/a"}, rig.NodeA))
	h.write("a", "a3")
	h.run().ok()
	h.restore(req).fails("never overwrites")
}

func TestARepeatedRestoreKeepsTheBackupOfItsFailedAttempt(t *testing.T) {
	failed := func(t *testing.T) *host {
		h := newHost(t)
		h.create("a", nfs)
		h.write("a", "good")
		h.run().ok()
		h.repo.During("restore", func(context.Context) error { return errors.New("the link is down") })
		h.restore(beside("shop/a")).fails("the link is down")
		h.restart()
		h.write("a", "damaged")
		h.run().ok()
		return h
	}
	t.Run("until it succeeds", func(t *testing.T) {
		h := failed(t)
		votes, err := h.backups.Choose(t.Context(), beside("shop/a"), silent)
		if err != nil || len(votes) != 1 || !votes[0].IsBegun {
			t.Errorf("a router gets %+v and %v", votes, err)
		}
		h.wantRestored(h.restore(beside("shop/a")).warns("continues with it"), "good")
		h.wantRestored(h.restore(beside("shop/a")), "damaged")
	})
	t.Run("unless the user names a time", func(t *testing.T) {
		h, req := failed(t), beside("shop/a")
		req.At = h.now
		h.wantRestored(h.restore(req), "damaged")
		h.wantRestored(h.restore(beside("shop/a")), "damaged")
	})
	t.Run("but not for another claim", func(t *testing.T) {
		h, req := failed(t), beside("shop/a")
		req.As = "other"
		h.wantRestored(h.restore(req), "damaged")
	})
	t.Run("unless it is canceled", func(t *testing.T) {
		h := failed(t)
		ctx, cancel := context.WithCancelCause(t.Context())
		h.repo.During("restore", func(context.Context) error { cancel(ErrCanceled); return ErrCanceled })
		h.answer(h.backups.Restore(ctx, beside("shop/a"), silent)).fails("canceled")
		h.wantRestored(h.restore(beside("shop/a")), "damaged")
	})
	t.Run("for a week", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := failed(t)
			time.Sleep(8 * 24 * time.Hour)
			h.wantRestored(h.restore(beside("shop/a")), "damaged")
		})
	})
}

// In the bubble, the volumes get their target before the host's own clock makes their backups.
func TestRestoreSelectsClaimsAndTimes(t *testing.T) { synctest.Test(t, testSelectionOfClaimsAndTimes) }

func testSelectionOfClaimsAndTimes(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.create("b", nfs)
	h.create("c", nfs, namespaceKey, "wiki")
	first := h.run().ok().Backups[0].Time
	h.write("a", "a2")
	h.run("a").ok()
	req := RestoreRequest{Scope: Scope{Selection: catalog.Selection{Namespace: "shop"}}, Options: restore.Options{As: "trial/"}, At: first}
	a := h.restore(req).warns("")
	h.wantRestored(a, "a1 b1")
	wantEqual(t, "the claim", a.Backups[1].Restored.Owner.String(), "trial/b")
	req.At = h.now
	h.wantRestored(h.restore(req).warns("shop/b is 1m0s older").warns("already exists").warns("trial/a also has the volume"), "a2 b1")

	before := h.Datasets()
	for words, req := range map[string]RestoreRequest{
		"no sound backup":        {At: monday},
		"no backup of shop/typo": {Scope: named("shop/a", "shop/typo")},
		"3 claims are selected":  {Options: restore.Options{As: "trial/"}},
		"2 claims are selected":  {Scope: req.Scope, Options: restore.Options{As: "copy"}},
		"valid NAMESPACE/CLAIM":  {Scope: named("a"), Options: restore.Options{As: "a/b/c"}},
		`--as is "a.b/c"`:        {Scope: named("a"), Options: restore.Options{As: "a.b/c"}},
		"use one of offsite":     {Scope: Scope{Target: "attic"}},
	} {
		h.restore(req).fails(words)
	}
	h.answer(h.machine().Restore(t.Context(), beside("a"), silent)).fails("needs the daemon")
	h.WantDatasets(before...)

	h = h.replacement(func(c *controller.Config) { c.Pools[0].Name = "lake" })
	h.restore(RestoreRequest{}).fails("--to-pool with one of lake")
	h.wantRestored(h.restore(RestoreRequest{Options: restore.Options{Pool: "lake"}}), "a2 b1 c1")
}

func TestRecreatedClaimHidesNoBackup(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs, "backups", "daily=1")
	old := h.run().ok().Backups[0]
	h.DeleteAll("a")
	h.create("empty", nfs, claimKey, "a", "backups", "daily=1")
	h.step(day)
	h.step(day)
	h.wantSaved("a1 empty1")
	h.restore(RestoreRequest{}).fails(old.UUID)
	h.forget(h.backups, ForgetRequest{Scope: named("shop/a")}).fails(old.UUID)
	h.wantRestored(h.restore(RestoreRequest{Scope: named(old.UUID)}).warns("also has the volume tank/empty"), "a1")
}

func TestRestoredVolumeReplacesItsPredecessors(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	for _, text := range []string{"a1", "a2", "a3"} {
		h.MustPublish(rig.To(volume.Volume{ID: "tank/a"}, rig.NodeA))
		h.write("a", text)
		h.run().ok()
		h = h.replacement()
		h.wantRestored(h.restore(RestoreRequest{Scope: named("shop/a")}), text)
	}
	h.forget(h.backups, ForgetRequest{Scope: named(h.list().Backups[1].UUID)}).ok()
	h.wantRestored(h.restore(beside("shop/a")), "a3")
}

func TestACopyThatWasWrittenOnTheHostIsARival(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.write("a", "a1")
	h.run().ok()
	h = h.replacement()
	h.wantRestored(h.restore(RestoreRequest{}), "a1")
	h.write("a", "repaired")
	h.run().ok()
	h.replacement().restore(RestoreRequest{}).fails("several volumes")
}

func TestEncryptionEndsOnlyOnRequest(t *testing.T) {
	// An origin and a result are "plain", "parent" for an inherited key, or the name of a KMS.
	for _, c := range []struct {
		origin, host  string
		options       restore.Options
		want, failure string
	}{
		{origin: "a", failure: "--plaintext"},
		{origin: "a", host: "parent", failure: "--plaintext"},
		{origin: "a", options: restore.Options{Plaintext: true}, want: "plain"},
		{origin: "a", host: "b", want: "b"},
		{origin: "a", host: "b a", want: "a"},
		{origin: "a", host: "b c", failure: "--to-kms with one of b, c"},
		{origin: "a", host: "a c", options: restore.Options{KMS: "c"}, want: "c"},
		{origin: "a", host: "a", options: restore.Options{KMS: "typo"}, failure: "--to-kms"},
		{origin: "parent", failure: "--plaintext"},
		{origin: "parent", host: "parent", want: "parent"},
		{origin: "parent", host: "b", want: "b"},
		{origin: "plain", host: "b", want: "plain"},
		{origin: "plain", host: "b", options: restore.Options{KMS: "b"}, want: "b"},
	} {
		t.Run(c.origin+" to "+c.host, func(t *testing.T) {
			equip := func(h *host, with string) *host {
				for name := range strings.FieldsSeq(with) {
					if name == "parent" {
						rig.Must(t, h.Pool.Encrypt(rig.Parent))
					} else if name != "plain" {
						h.AddKMS(name)
					}
				}
				h.restart()
				return h
			}
			old := equip(newHost(t), c.origin)
			old.create("v", nfs, "encryption", fmt.Sprint(c.origin == "a"))
			old.run().ok()
			h := equip(old.replacement(), c.host)
			a := h.restore(RestoreRequest{Options: c.options}).fails(c.failure)
			if c.failure != "" {
				h.WantDatasets()
				return
			}
			h.PowerCycle()
			h.wantUsable("v")
			h.wantRestored(a, "v1")
			v := h.volume("v")
			wantEqual(t, "the key", map[string]string{"": "plain", rig.Parent: "parent", dataset("v"): v.Params.KMS}[v.Dataset.EncryptionRoot()], c.want)
			if key := h.Pool.KeyOf(dataset("v")); key != nil && bytes.Equal(key, old.Pool.KeyOf(dataset("v"))) {
				t.Error("the volume has its former key")
			}
		})
	}
}

func TestFilesMayExceedTheFormerQuota(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.run().ok()
	h = h.replacement()
	h.repo.During("restore", func(context.Context) error { return h.Pool.Write(h.zfs.Opened, testSize+1) })
	h.wantRestored(h.restore(RestoreRequest{}).ok().warns("more than its former size"), "a1")
}

func TestOnlyAWholeImageIsRestored(t *testing.T) {
	h := newHost(t)
	h.create("a", iscsi)
	h.write("a", "")
	id := h.run().ok().Backups[0].Data
	whole := h.repo.Stored[id]
	h = h.replacement()
	h.repo.Stored[id] = fakebackup.Snapshot{Tags: whole.Tags, Size: whole.Size - 1}
	h.restore(RestoreRequest{}).fails("bytes instead of")
	h.WantDatasets()
	h.repo.Stored[id] = whole
	h.restore(RestoreRequest{}).ok()
	wantEqual(t, "a node may format the blank disk", record.IsUnused(h.volume("a").Dataset), true)
}

func TestSingleFilesGoIntoANewDirectory(t *testing.T) {
	h := newHost(t, rig.WithKMS(t))
	h.create("a", nfs)
	h.create("disk", iscsi)
	h.create("secret", nfs, "encryption", "on")
	h.run().ok()
	t.Chdir(t.TempDir())
	dir := filepath.Join(t.TempDir(), "new")
	extract := func(name, to string) answer {
		return h.answer(h.machine().Restore(t.Context(), RestoreRequest{Scope: named(name), Paths: []string{"data"}, To: to}, silent))
	}
	extract("disk", dir).fails("image of a disk")
	extract("secret", dir).fails("--plaintext")
	extract("a", "new").fails("absolute")
	h.repo.During("restore", func(context.Context) error { return errNetwork })
	extract("a", dir).fails("network")
	extract("a", dir).ok()
	extract("a", dir).fails("new directory")
	content, err := os.ReadFile(filepath.Join(dir, "data"))
	rig.Must(t, err)
	info, err := os.Stat(dir)
	rig.Must(t, err)
	wantEqual(t, "the file and the directory's mode", fmt.Sprintf("%s %v", content, info.Mode()), "a1 drwx------")
}

func TestNothingIsRemovedDuringARestore(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs, "backups", "daily=1")
	h.run().ok()
	h.write("a", "a2")
	h.repo.During("restore", func(ctx context.Context) error {
		h.step(7 * day)
		h.forget(h.backups, ForgetRequest{Expired: true}).fails("a restore is reading")
		return h.Reconcile(ctx)
	})
	h.wantRestored(h.restore(beside("a")), "a1")
	h.wantCalls("check", 0)
	h.wantCalls("prune", 0)
	h.step(firstPause)
	wantEqual(t, "the backups", h.saved("a"), "a2")

	clear(h.repo.Calls)
	h.repo.During("check", func(context.Context) error { h.schedule.target.restores.Add(1); return nil })
	h.step(7 * day)
	h.wantCalls("check", 1)
	h.wantCalls("prune", 0)
}

func TestARepeatedRestoreOfSeveralClaimsKeepsAllItsBackups(t *testing.T) {
	h, names := newHost(t), []string{"a", "b", "c"}
	saveAll := func(text string) {
		for _, name := range names {
			h.write(name, text)
		}
		h.run("tank/a", "tank/b", "tank/c").ok()
	}
	for _, name := range names {
		h.create(name, nfs)
	}
	saveAll("good")
	req := RestoreRequest{Scope: Scope{Selection: catalog.Selection{Namespace: "shop"}}, Options: restore.Options{As: "trial/"}}
	ctx, cancel := context.WithCancel(t.Context())
	h.repo.During("restore", func(context.Context) error {
		h.repo.During("restore", func(context.Context) error { cancel(); return context.Canceled })
		return nil
	})
	h.answer(h.backups.Restore(ctx, req, silent)).fails("shop/b")
	h.restart()
	saveAll("damaged")
	h.wantRestored(h.restore(req), "good good good")
	h.wantRestored(h.restore(req), "damaged damaged damaged")
}

func TestARepeatedRestoreRefusesIfItsBackupHasExpired(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs, "backups", "last=1,yearly=1")
	h.run().ok()
	h.repo.During("restore", func(context.Context) error { return errors.New("the link is down") })
	h.restore(RestoreRequest{Scope: named("shop/a"), Options: restore.Options{As: "b"}}).fails("the link is down")
	h.write("a", "damaged")
	h.run().ok()
	req := RestoreRequest{Scope: named("shop/a"), Options: restore.Options{As: "shop/b"}}
	h.restore(req).fails("now damaged or gone")
	req.At = h.now
	h.wantRestored(h.restore(req), "damaged")
}

func TestAReplacementIsRecordedAtOnceAndKeepsItsBackup(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs, "backups", "last=2,yearly=1")
	h.write("a", "good")
	h.run().ok()
	copied := h.restore(RestoreRequest{Scope: named("shop/a"), Options: restore.Options{As: "a"}}).ok().Backups[0].Restored
	h.MustPublish(rig.To(volume.Volume{ID: copied.ID}, rig.NodeA))
	rig.Must(t, h.backups.recordOnce(t.Context(), h.schedule.target))
	h.backups.targets[0].AppendOnly = true
	for _, text := range []string{"bad", "worse", "worst"} {
		h.write("a", text)
		h.run("tank/a").ok()
	}
	h.forget(h.machine(), ForgetRequest{Expired: true}).ok()
	h.answer(h.machine().Forget(t.Context(), ForgetRequest{Scope: named("shop/a"), Before: h.now}, silent)).warns("has no other yet")
	h = h.replacement()
	h.wantRestored(h.restore(RestoreRequest{Scope: named("shop/a")}), "good")
}

func TestAFailedRestoreHoldsOnlyItsOwnCommand(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.create("b", nfs)
	h.run().ok()
	namespace := RestoreRequest{Scope: Scope{Selection: catalog.Selection{Namespace: "shop"}}, Options: restore.Options{As: "trial/", KMS: "missing"}}
	h.restore(namespace).fails("KMS")
	h.write("a", "a2")
	h.run().ok()
	h.wantRestored(h.restore(RestoreRequest{Scope: named("shop/a"), Options: restore.Options{As: "trial/a"}}), "a2")
	h.restore(namespace).fails("KMS")
	namespace.KMS = ""
	h.wantRestored(h.restore(namespace), "a1 b1")
}

func TestARepeatedRestoreWithAnAgeKeepsItsBackup(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs)
	h.run().ok()
	req := beside("shop/a")
	req.At, req.TypedAt = h.now, "2d"
	h.repo.During("restore", func(context.Context) error { return errors.New("the link is down") })
	h.restore(req).fails("the link is down")
	h.write("a", "damaged")
	h.run().ok()
	req.At = h.now
	h.wantRestored(h.restore(req), "a1")
}
