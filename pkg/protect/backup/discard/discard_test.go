package discard

import (
	"context"
	"errors"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/reclaim"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restore"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakebackup"
	"github.com/tarn-csi/tarn/test/inprocess/claims"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// host has the claim shop/data in a class without a trash, and its trial copy.
type host struct {
	*rig.Env
	repo        *fakebackup.Repository
	service     Service
	id, dataset string
}

func newHost(t *testing.T, protocol string) *host {
	e := rig.New(t, func(c *controller.Config) { c.BackupTargets = []string{"offsite"} })
	h := &host{Env: e, repo: fakebackup.NewRepository()}
	h.repo.ZFS = fakebackup.NewZFS(e.Host)
	h.service = Service{Volumes: e.Service, Backups: backup.New(backup.Config{
		Targets: []*target.Target{{Name: "offsite", Repository: h.repo}}, Now: time.Now, Log: storage.Quiet(),
		Volumes: e.Service, Driver: rig.Driver, ZFS: h.repo.ZFS, ReleaseDevice: h.repo.ZFS.ReleaseDevice,
	})}
	request := rig.With(rig.Sized(rig.Request("data", protocol), 4*rig.MiB, 0), "backup", "offsite")
	for key, value := range record.OwnerParameters(volume.Owner{Namespace: "shop", Claim: "data", Volume: "data"}) {
		request = rig.With(request, key, value)
	}
	h.MustCreate(request)
	h.write(rig.Parent+"/data", "good")
	h.must(h.service.Backups.BackUp(t.Context(), backup.Scope{}, ignoreProgress))
	restored := h.must(h.service.Backups.Restore(t.Context(), backup.RestoreRequest{Options: restore.Options{As: "trial"}}, ignoreProgress))
	h.id = restored[0].Restored.ID
	h.dataset = rig.Parent + "/" + path.Base(h.id)
	return h
}

func (h *host) must(r backup.Result, err error) []backup.Row {
	h.T.Helper()
	rig.Must(h.T, failureOf(r, err))
	return r.Backups
}

func (h *host) write(dataset, text string) {
	rig.Must(h.T, h.Pool.Write(dataset, 8<<10))
	if disk := h.Disk(zvoldev.Link(dataset)); disk != nil {
		disk.Write([]byte(text))
	} else {
		rig.Must(h.T, os.WriteFile(filepath.Join(h.Pool.Content(dataset), "data"), []byte(text), 0o644))
	}
}

func (h *host) plan() (Copy, error) {
	return h.service.Plan(h.T.Context(), Request{Copy: Copy{Volume: h.id}})
}

func (h *host) mustPlan() Copy {
	h.T.Helper()
	c, err := h.plan()
	rig.Must(h.T, err)
	return c
}

func (h *host) discard(c Copy) (Result, error) {
	return h.service.Discard(h.T.Context(), Request{Copy: c})
}

func (h *host) mustDiscard() Result {
	h.T.Helper()
	r, err := h.discard(h.mustPlan())
	rig.Must(h.T, err)
	return r
}

func (h *host) publish() { h.MustPublish(rig.To(volume.Volume{ID: h.id}, rig.NodeA)) }

func TestAnUntouchedCopyIsDestroyed(t *testing.T) {
	for _, protocol := range []string{volume.NFS, volume.ISCSI} {
		h := newHost(t, protocol)
		h.mustDiscard()
		h.WantDatasets("data")
	}
}

func TestAnyDoubtKeepsTheCopyInTheTrash(t *testing.T) {
	for name, change := range map[string]func(*host){
		"writes": func(h *host) { h.write(h.dataset, "work") },
		"no bookmark": func(h *host) {
			rig.Must(t, h.repo.ZFS.DestroyBookmark(t.Context(), h.dataset, record.RestoredBookmark))
		},
		"unreadable target": func(h *host) { h.repo.Outage = errors.New("no route") },
		"expired backup": func(h *host) {
			id := h.must(h.service.Backups.List(t.Context(), backup.Scope{}, ignoreProgress))[0].ID
			h.must(h.service.Backups.Forget(t.Context(), backup.ForgetRequest{Apply: true, Confirmed: []string{id}}, ignoreProgress))
		},
	} {
		for _, protocol := range []string{volume.NFS, volume.ISCSI} {
			t.Run(name+"/"+protocol, func(t *testing.T) {
				h := newHost(t, protocol)
				change(h)
				h.mustDiscard()
				if e := h.Trashed(path.Base(h.id)); time.Until(e.Expires) < 6*24*time.Hour {
					t.Errorf("the copy expires at %v", e.Expires)
				}
			})
		}
	}
}

func TestAChangeAfterTheConfirmationKeepsTheCopy(t *testing.T) {
	for want, change := range map[string]func(*host){
		"has changed":  func(h *host) { h.write(h.dataset, "work") },
		"is published": (*host).publish,
		"a rebind":     func(h *host) { rig.Must(t, h.Pool.Put(h.dataset, volume.PropCluster, `{"turn": 1}`)) },
		"replacement":  func(h *host) { rig.Must(t, h.Pool.Put(h.dataset, volume.PropSubstitute, `{}`)) },
	} {
		h := newHost(t, volume.NFS)
		confirmed := h.mustPlan()
		change(h)
		if _, err := h.discard(confirmed); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		h.WantDatasets("data", path.Base(h.id))
	}
}

func TestAWriteBeforeTheUnmountKeepsTheCopy(t *testing.T) {
	h := newHost(t, volume.NFS)
	confirmed := h.mustPlan()
	err := h.Reclaimer().Remove(t.Context(), h.id, reclaim.Removal{Check: func(ctx context.Context, v *record.Volume) error {
		defer h.write(h.dataset, "late")
		return h.service.checkUnchanged(ctx, v, confirmed)
	}})
	rig.WantKind(t, err, fault.Aborted, "has changed")
	h.WantDatasets("data", path.Base(h.id))
}

func TestAFullPoolRefusesToKeepACopy(t *testing.T) {
	h := newHost(t, volume.NFS)
	h.write(h.dataset, "work")
	confirmed := h.mustPlan()
	h.Pool.Resize(64 << 10)
	_, err := h.plan()
	rig.WantKind(t, err, fault.Exhausted, "could not keep")
	_, err = h.discard(confirmed)
	rig.WantKind(t, err, fault.Exhausted, "could not keep")
	h.WantDatasets("data", path.Base(h.id))
}

func TestAVolumeSnapshotOutlivesItsCopy(t *testing.T) {
	h := newHost(t, volume.NFS)
	snapshot := h.MustSnapshot("kept", h.id)
	if !h.mustPlan().HasDependents {
		t.Error("the plan omits the snapshot")
	}
	h.mustDiscard()
	h.MustCreate(rig.From(rig.Request("later", volume.NFS), rig.OfSnapshot(snapshot.ID)))
	h.WantData("later", volume.NFS, "good")
}

func TestBackupsOfAUsedCopyRemain(t *testing.T) {
	h := newHost(t, volume.NFS)
	h.publish()
	h.write(h.dataset, "work")
	h.must(h.service.Backups.BackUp(t.Context(), backup.Scope{}, ignoreProgress))
	rig.Must(t, h.Unpublish(t.Context(), h.id, rig.NodeA))
	h.write(h.dataset, "good") // the fake then reports no writes, as ZFS does after a rollback
	uuid := h.mustPlan().UUID
	r := h.mustDiscard()
	if left, err := h.service.listBackups(t.Context(), backup.Scope{}, uuid); len(left) != 1 || len(r.Warnings) != 0 {
		t.Errorf("got %d backups and the warnings %q: %v", len(left), r.Warnings, err)
	}
}

func TestNoClaimGetsADiscardedCopyUnasked(t *testing.T) {
	for _, text := range []string{"good", "work"} { // the first copy is destroyed, and the second goes to the trash
		h := newHost(t, volume.NFS)
		rig.Must(t, h.Modify(t.Context(), h.id, map[string]string{"rebind": "true"}))
		h.publish()
		h.write(h.dataset, text)
		h.must(h.service.Backups.BackUp(t.Context(), backup.Scope{}, ignoreProgress))
		rig.Must(t, h.Unpublish(t.Context(), h.id, rig.NodeA))
		uuid := h.mustPlan().UUID
		h.mustDiscard()
		cluster := &claims.Cluster{T: t, Name: "first"}
		cluster.Connect(h.Env, h.service.Backups, time.Minute)
		claim := func(name string) provision.CreateRequest {
			return rig.With(rig.Sized(claims.Request(name, volume.NFS, "backup", "offsite"), 4*rig.MiB, 0), "csi.storage.k8s.io/pvc/name", "trial")
		}
		wantEmpty := func(name string) {
			t.Helper()
			v, err := cluster.Try(claim(name))
			if rig.Must(t, err); h.repo.ZFS.Read(rig.Parent+"/"+name) != "" || cluster.Event != "" {
				t.Errorf("%s: %s has data, or the event %q", text, v.ID, cluster.Event)
			}
			rig.Must(t, h.service.Volumes.Reclaimer().Remove(t.Context(), v.ID, reclaim.Removal{Check: func(context.Context, *record.Volume) error { return nil }}))
		}
		wantEmpty("pvc-1")
		for _, e := range h.Trash().List(t.Context()).Entries {
			rig.Must(t, h.Trash().Discard(t.Context(), e))
		}
		wantEmpty("pvc-2")

		restore := func(names ...string) (backup.Result, error) {
			req := backup.RestoreRequest{DryRun: true}
			req.Names = names
			return h.service.Backups.Restore(t.Context(), req, ignoreProgress)
		}
		if all := h.must(restore()); len(all) != 1 || all[0].UUID == uuid {
			t.Errorf("%s: a restore of all claims gets %+v", text, all)
		}
		err := failureOf(restore("shop/trial"))
		rig.WantKind(t, err, fault.Unavailable, "name its UUID "+uuid)
		h.must(restore(uuid))
		cluster.Annotation = uuid
		_, err = cluster.Try(claim("pvc-3"))
		if rig.Must(t, err); h.repo.ZFS.Read(rig.Parent+"/pvc-3") != text {
			t.Errorf("%s: the annotation has not brought the copy back", text)
		}
	}
}

func TestACopyFromTheTrashIsNoLongerDiscarded(t *testing.T) {
	h := newHost(t, volume.NFS)
	h.write(h.dataset, "work")
	h.mustDiscard()
	e := h.Trash().List(t.Context()).Entries[0]
	_, err := h.Trash().Restore(t.Context(), e)
	if rig.Must(t, err); e.Reason != record.WasDiscarded || strings.Contains(h.Property(h.dataset, volume.PropChoice), "discarded") {
		t.Errorf("the entry was %+v, and the choice is %s", e, h.Property(h.dataset, volume.PropChoice))
	}
}

func TestACopyOfAnotherClaimIsRefused(t *testing.T) {
	h := newHost(t, volume.NFS)
	binding := report.Binding{VolumeID: h.id, UUID: h.mustPlan().UUID, Namespace: "shop", Claim: "orders", PersistentVolume: path.Base(h.id)}
	rig.Must(t, h.Provisioner().RecordClaim(t.Context(), binding))
	_, err := h.plan()
	rig.WantKind(t, err, fault.Precondition, "restored for shop/trial and now belongs to claim shop/orders")
}

func TestARestoredCopyKeepsItsOriginal(t *testing.T) {
	h := newHost(t, volume.NFS)
	original := h.mustPlan().Original
	h.publish()
	rig.Must(t, h.Unpublish(t.Context(), h.id, rig.NodeA))
	h.must(h.service.Backups.BackUp(t.Context(), backup.Scope{}, ignoreProgress))
	rig.Must(t, h.Delete(t.Context(), h.id))
	h.must(h.service.Backups.Restore(t.Context(), backup.RestoreRequest{Scope: backup.Scope{Selection: catalog.Selection{Names: []string{"shop/trial"}}}}, ignoreProgress))
	if got := h.mustPlan(); got.Original != original || !got.IsKept() {
		t.Errorf("got %+v, want the original %s and the trash", got, original)
	}
}

func TestAKeptCopyIsEvictedLikeAnyDeletedVolume(t *testing.T) {
	h := newHost(t, volume.NFS)
	h.write(h.dataset, "work")
	h.mustDiscard()
	if kept := h.Pools().Find("tank").Index.ListTombstones(); len(kept) != 1 || kept[0].IsGuarded() {
		t.Errorf("the trash has %v", kept)
	}
}

func TestAPoolBelowItsHeadroomRefusesToKeepACopy(t *testing.T) {
	h := newHost(t, volume.NFS)
	h.write(h.dataset, "work")
	confirmed := h.mustPlan()
	parent, err := h.Pool.Get(t.Context(), rig.Parent)
	rig.Must(t, err)
	total := parent.Bytes("used") + parent.Bytes("available")
	h.Fill(rig.Sized(rig.Request("neighbour", volume.NFS), total, 0), parent.Bytes("available")-room.Headroom(total)/2)
	_, err = h.plan()
	rig.WantKind(t, err, fault.Exhausted, "could not keep")
	_, err = h.discard(confirmed)
	rig.WantKind(t, err, fault.Exhausted, "could not keep")
}
