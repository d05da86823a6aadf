package replace

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/exchange"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restore"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func eachProtocol(t *testing.T, test func(t *testing.T, protocol string)) {
	for _, protocol := range []string{volume.NFS, volume.ISCSI} {
		t.Run(protocol, func(t *testing.T) { test(t, protocol) })
	}
}

func TestAVolumeKeepsItsIDAndSettings(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		h := newHost(t)
		id := h.damaged("a", protocol, "snapshots", "daily=3")
		c := h.mustPrepare(replacing(id))
		rig.Must(t, h.Modify(t.Context(), id, map[string]string{"zfs.compression": "zstd", "snapshots": "daily=5"}))
		rig.Must(t, h.Pool.Set(t.Context(), rig.Parent+"/a", zfs.Setting{Name: "com.sun:auto-snapshot", Value: "true"}))
		_, _, err := h.Expand(t.Context(), rig.Larger(id, 2*size, 0))
		rig.Must(t, err)
		before := h.volume(id)
		_, err = h.service.Exchange(t.Context(), c, silent)
		rig.Must(t, err)

		h.wantTexts("good", id)
		after := h.volume(id)
		if after.Policy != before.Policy || after.SizeBytes != 2*size || record.ReadOwner(after.Dataset) != record.ReadOwner(before.Dataset) {
			t.Errorf("got %+v instead of %+v", after, before)
		}
		if got := h.Property(rig.Parent+"/a", "compression") + h.Property(rig.Parent+"/a", "com.sun:auto-snapshot"); got != "zstdtrue" {
			t.Errorf("the properties are %q", got)
		}
		if after.UUID == before.UUID || after.ExportID == before.ExportID || !after.Choice().Covers(before.UUID, before.Choice()) {
			t.Errorf("the volume has the UUID %s, the identity %s and the choice %+v", after.UUID, after.ExportID, after.Choice())
		}
		if e := h.Trashed("a"); e.UUID != before.UUID || time.Until(e.Expires) < 7*24*time.Hour-time.Hour {
			t.Errorf("the trash has %+v", e)
		}
		if !h.Trash().NeedsFloor(h.Pools().Find("tank")) {
			t.Error("a new volume could evict the former data")
		}
		if v, err := h.Create(t.Context(), request("a", protocol, "snapshots", "daily=3")); err != nil || v.ID != id {
			t.Errorf("a repeated CreateVolume gets %v and %v", v, err)
		}
	})
}

func TestUndoKeepsTheReplacementAndGivesANewIdentity(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		h := newHost(t)
		id := h.damaged("a", protocol, "thin", "false")
		original := h.volume(id)
		h.wantRefusal(undoing(id), "no data to go back to")
		h.mustRun(replacing(id))
		h.use(id)
		h.write(id, "later")
		_, _, err := h.Expand(t.Context(), rig.Larger(id, 2*size, 0))
		rig.Must(t, err)
		_, err = h.Trash().Restore(t.Context(), h.Trashed("a"))
		rig.WantKind(t, err, fault.Exists, "--undo --from "+original.UUID)

		for range 2 { // a repetition changes nothing
			h.mustRun(undoing(id))
			h.wantTexts("bad", id)
		}
		if r := h.volume(id); r.UUID != original.UUID || r.ExportID == original.ExportID || r.SizeBytes != 2*size || r.Dataset.Bytes("refreservation") < 2*size {
			t.Errorf("got %+v", r)
		}
		h.use(id)
		h.mustRun(undoing(id))
		h.wantTexts("later", id)
	})
}

func TestADeletedVolumeReturnsWithANewIdentity(t *testing.T) {
	h := newHost(t)
	id := h.damaged("a", volume.NFS, "keepDeleted", "7d")
	deleted := h.volume(id)
	rig.Must(t, h.Delete(t.Context(), id))
	h.MustCreate(request("a", volume.NFS))
	h.mustRun(Request{Volumes: []string{id}, Undo: true, From: deleted.UUID})
	if h.wantTexts("bad", id); h.volume(id).ExportID == deleted.ExportID {
		t.Error("an old mount can reach the volume")
	}
}

func TestTheOriginalReturnsAfterTwoReplacements(t *testing.T) {
	h := newHost(t)
	id := h.damaged("a", volume.NFS)
	first, original := h.now, h.volume(id).UUID
	h.backUp()
	h.write(id, "worse")
	h.mustRun(replacing(id))
	h.wantTexts("bad", id)
	h.mustRun(Request{Volumes: []string{id}, At: first, TypedAt: "1h"})
	h.wantTexts("good", id)
	h.mustRun(Request{Volumes: []string{id}, Undo: true, From: original})
	h.wantTexts("worse", id)
}

func TestSnapshotsAndClonesOfTheFormerDataStayValid(t *testing.T) {
	h := newHost(t)
	id := h.damaged("a", volume.NFS)
	snapshot := h.MustSnapshot("s", id)
	early := h.MustCreate(rig.From(rig.Request("early", volume.NFS), rig.OfSnapshot(snapshot.ID)))
	h.mustRun(replacing(id))
	late := h.MustCreate(rig.From(rig.Request("late", volume.NFS), rig.OfSnapshot(snapshot.ID)))
	h.wantTexts("good bad bad", id, early.ID, late.ID)
	h.Start()
	h.connect()
	h.WantSnapshots(snapshot.ID)
	h.mustRun(undoing(id))
	h.WantSnapshots(snapshot.ID)
}

func TestNothingChangesWhileANodeHasOneOfTheVolumes(t *testing.T) {
	h := newHost(t)
	a, b := h.damaged("a", volume.NFS), h.MustCreate(request("b", volume.ISCSI)).ID
	h.write(a, "good")
	h.write(b, "good")
	h.backUp()
	h.write(a, "bad")
	h.write(b, "bad")
	h.MustPublish(rig.To(volume.Volume{ID: b}, rig.NodeA))
	c := h.mustPrepare(replacing(a, b))
	items, err := h.service.Exchange(t.Context(), c, silent)
	if err != nil || !items[1].IsBlocked() {
		t.Fatal(items, err)
	}
	rig.Must(t, h.Unpublish(t.Context(), b, rig.NodeA))
	rig.Must(t, h.Reconcile(t.Context()))
	h.wantTexts("bad bad", a, b) // only a command starts the exchange

	h.backUp()
	h.mustRun(replacing(a, b))
	h.wantTexts("good good", a, b)
}

func TestAWaitingCopyGoesOnlyWithCancel(t *testing.T) {
	h := newHost(t)
	id := h.damaged("a", volume.NFS, "keepDeleted", "7d")
	h.mustPrepare(replacing(id))
	h.wantRefusal(Request{Volumes: []string{id}, At: h.now, TypedAt: "2d"}, "add --cancel first")
	h.wantRefusal(Request{Volumes: []string{id}, Scope: backup.Scope{Target: "nas"}}, "add --cancel first")
	if found, err := h.Pools().FindVolume(t.Context(), "shop/a"); err != nil || found != id {
		t.Errorf("the claim's name finds %s and %v", found, err)
	}
	if removed, warnings, err := h.service.Cancel(t.Context(), Cancellation{Volumes: []string{id}}); err != nil || len(removed) != 1 || len(warnings) > 0 {
		t.Fatal(removed, err)
	}
	h.WantDatasets("a")
	h.wantTexts("bad", id)
}

func TestAStepKeepsToTheConfirmedBackup(t *testing.T) {
	h := newHost(t)
	id := h.damaged("a", volume.NFS)
	items, err := h.service.Plan(t.Context(), replacing(id), true, silent)
	rig.Must(t, err)
	c := Confirmed{replacing(id), items}
	h.backUp()
	h.repo.During("restore", func(context.Context) error { return errors.New("the link is down") })
	if err := h.service.Restore(t.Context(), c, silent); err == nil {
		t.Fatal("the download has not failed")
	}
	h.mustRun(replacing(id))
	h.wantTexts("good", id)

	h.use(id)
	_, err = h.service.Exchange(t.Context(), c, silent)
	rig.WantKind(t, err, fault.Aborted, "since you confirmed")
}

func TestOtherContentIsRefused(t *testing.T) {
	h := newHost(t)
	files, disk := h.damaged("files", volume.NFS), h.damaged("disk", volume.ISCSI)
	raw := request("raw", volume.ISCSI)
	raw.Capabilities = []volume.Capability{rig.AsBlock(volume.SingleNodeWriter)}
	h.wantRefusal(Request{Volumes: []string{files}, From: h.volume(disk).UUID}, "has iscsi, but volume tank/files has nfs")
	h.wantRefusal(Request{Volumes: []string{h.MustCreate(raw).ID}, From: h.volume(disk).UUID}, "has raw blocks")
}

func TestANamespaceSkipsAClaimWithoutBackups(t *testing.T) {
	h := newHost(t)
	req := replacing(h.damaged("a", volume.NFS), h.MustCreate(request("cache", volume.NFS, "backup", "none")).ID)
	h.wantRefusal(req, "cannot replace shop/cache")
	req.SkipsLacking = true
	if items := h.mustRun(req); items[0].State != Replaced || items[1].State != Skipped {
		t.Errorf("got %+v", items)
	}
}

func TestAFullPoolRefusesAtTheStart(t *testing.T) {
	h := newHost(t)
	id := h.damaged("a", volume.NFS, "thin", "false")
	h.MustPublish(rig.To(volume.Volume{ID: id}, rig.NodeA))
	h.Pool.Resize(size + size/2)
	h.wantRefusal(replacing(id), "beside its present data")
	h.WantDatasets("a")
}

// The command's own checks come earlier, so a call can slip in between.
func TestTheExchangeChecksItsVolumesAgain(t *testing.T) {
	h := newHost(t)
	id := h.damaged("a", volume.NFS)
	jobs, err := h.service.planAgain(t.Context(), h.mustPrepare(replacing(id)), silent)
	rig.Must(t, err)
	try := func(outgoing string) error {
		_, err := h.Exchanger().Exchange(t.Context(), []exchange.Pair{{ID: jobs[0].live.ID, Outgoing: outgoing, Incoming: jobs[0].incoming}})
		return err
	}
	rig.WantKind(t, try(volume.NewUUID()), fault.Aborted, "has just changed")
	h.MustPublish(rig.To(volume.Volume{ID: id}, rig.NodeA))
	rig.WantKind(t, try(jobs[0].Outgoing), fault.Precondition, "is published")
	rig.Must(t, h.Unpublish(t.Context(), id, rig.NodeA))

	h.use(jobs[0].incoming.ID.String())
	rig.WantKind(t, try(jobs[0].Outgoing), fault.Aborted, "has just changed")
	rig.WantKind(t, checkIsWaiting(t.Context(), h.volume(jobs[0].incoming.ID.String())), fault.Precondition, "has been used")
	h.wantTexts("bad", id)
}

func TestAPoolThatHasFilledSinceRefusesTheExchange(t *testing.T) {
	h := newHost(t)
	h.Pool.Resize(100 * rig.MiB)
	id := h.damaged("a", volume.NFS)
	c := h.mustPrepare(replacing(id))
	h.MustCreate(rig.Sized(rig.Request("neighbor", volume.NFS), 200*rig.MiB, 0))
	free, err := h.Pool.Available(t.Context(), rig.Parent)
	rig.Must(t, errors.Join(err, h.Pool.Write(rig.Parent+"/neighbor", free-rig.MiB/2)))
	h.wantRefusal(replacing(id), "could not keep the present data")
	_, err = h.service.Exchange(t.Context(), c, silent)
	rig.WantKind(t, err, fault.Exhausted, "could not keep the present data")
	h.use(id)
	h.wantTexts("bad", id)
}

func TestACopyEvictsNoNewerDataOfItsClaim(t *testing.T) {
	h := newHost(t)
	h.Pool.Resize(1000 * rig.MiB)
	create := func(name string) string {
		return h.MustCreate(rig.Sized(request(name, volume.NFS, "keepDeleted", "7d", "csi.storage.k8s.io/pvc/name", "a"), 900*rig.MiB, 0)).ID
	}
	deleted := h.volume(create("first"))
	rig.Must(t, h.Pool.Write(deleted.Dataset.Name, 600*rig.MiB))
	h.backUp()
	rig.Must(t, h.Delete(t.Context(), deleted.ID.String()))
	_, err := h.prepare(Request{Volumes: []string{create("second")}, From: deleted.UUID})
	rig.WantKind(t, err, fault.Exhausted)
	h.WantTrash("first")
}

func TestTheNewKeyIsUnderThePresentKMS(t *testing.T) {
	h := newHost(t)
	former := h.AddKMS("old")
	h.AddKMS("new")
	h.connect()
	id := h.damaged("a", volume.NFS, "encryption", "on", "kms", "old")
	h.ManageKeys(keyring.Request{Action: keyring.Rewrap, All: true, From: "old", To: "new"})
	former.Stop()
	h.mustRun(replacing(id))
	if key, err := record.ReadKey(h.volume(id).Dataset); err != nil || key.Current.KMS != "new" {
		t.Errorf("got %+v and %v", key.Current.KMS, err)
	}
}

func TestALostKeyIsNoObstacle(t *testing.T) {
	h := newHost(t)
	kms := h.AddKMS("main")
	h.connect()
	id := h.damaged("a", volume.NFS, "encryption", "on")
	rig.Must(t, h.Pool.Set(t.Context(), rig.Parent+"/a", zfs.Setting{Name: "exec", Value: "off"}))
	kms.Replace()
	h.PowerCycle()
	h.connect()
	h.mustRun(replacing(id))
	h.use(id)
	if h.wantTexts("good", id); h.Property(rig.Parent+"/a", "exec") != "off" {
		t.Error("a property that was set by hand is gone")
	}
}

func TestTheCopyOfADeletedVolumeIsCanceledByItsOwnID(t *testing.T) {
	h := newHost(t)
	id := h.damaged("a", volume.NFS)
	h.mustPrepare(replacing(id))
	rig.Must(t, h.Delete(t.Context(), id))
	_, _, err := h.service.Cancel(t.Context(), Cancellation{Volumes: []string{"tank/" + h.Datasets()[0]}})
	rig.Must(t, err)
	h.WantDatasets()
}

func TestAForgottenCopyAnswersNoCommand(t *testing.T) {
	h := newHost(t)
	id := h.damaged("a", volume.NFS)
	h.mustPrepare(replacing(id))
	jobs, err := h.service.plan(t.Context(), replacing(id), nil, silent)
	rig.Must(t, err)
	mark := jobs[0].incoming.Substitute()
	mark.Made = mark.Made.Add(-restore.AttemptLifetime)
	aged, err := mark.Setting()
	rig.Must(t, err)
	rig.Must(t, h.service.Backups.Restorer().ZFS.SetAll(t.Context(), jobs[0].incoming.Dataset.Name, []zfs.Setting{aged}))
	h.wantRefusal(replacing(id), "has been waiting since")
	h.mustRun(Request{Volumes: []string{id}, From: jobs[0].incoming.UUID})
	h.wantTexts("good", id)
}

func TestTheBackupsOfADeletedClaimNeedFrom(t *testing.T) {
	h := newHost(t)
	const claimName = "csi.storage.k8s.io/pvc/name"
	deleted := h.volume(h.damaged("old", volume.NFS, claimName, "a"))
	rig.Must(t, h.Delete(t.Context(), deleted.ID.String()))
	id := h.MustCreate(request("new", volume.NFS, claimName, "a")).ID
	h.use(id)
	h.wantRefusal(replacing(id), "pass --from "+deleted.UUID)
}
