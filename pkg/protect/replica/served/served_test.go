package served_test

import (
	"context"
	"errors"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/adopt"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/protect/replica/served"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// These tests cover how the controller treats a pool that is copied.

const naturalID = "c1e2b12e001dacc00000000000000000"

type host struct{ *rig.MovableHost }

func (host) Subscribers(string) []string { return nil }

func (host) Objections(context.Context, string, []string) []string { return nil }

func newHost(t *testing.T) host {
	h := host{rig.NewMovableHost(t)}
	h.store(record.Role{Revision: 1, Lineage: record.Lineage{ID: rig.StrayUUID, GUIDs: []string{"42"}}})
	return h
}

func (h host) served() served.Pool {
	return served.Pool{
		Pool: h.Pools().Find("tank"), Controller: h.Service, Directory: h, ZFS: h.ZFS(),
		FilesystemID: func(string) (string, error) { return naturalID, nil },
	}
}

func (h host) store(role record.Role) {
	list, err := role.Settings(rig.Driver)
	rig.Must(h.T, errors.Join(err, h.ZFS().SetAll(h.T.Context(), rig.Parent, list)))
	h.served().SetRole(role)
}

func (h host) snapshot(name string) {
	rig.Must(h.T, h.ZFS().Snapshot(h.T.Context(), zfs.SnapshotSpec{Names: []string{rig.Parent + "/" + name + "@" + record.RoundPrefix + "1"}}))
}

func (h host) exportedIDs() []string {
	rig.Must(h.T, h.Reconcile(h.T.Context()))
	return slices.Compact(slices.Sorted(slices.Values(regexp.MustCompile(`fsid=[^,]*`).FindAllString(strings.Join(h.Exports(), "\n"), -1))))
}

func TestDemotedCopyIsNeverServed(t *testing.T) {
	h := newHost(t)
	standby := record.Role{IsStandby: true, Revision: 2, Lineage: record.Lineage{Term: 1, GUIDs: []string{"42", "43"}}, Handover: record.Handover{From: "42", To: "43"}}
	rig.Must(t, h.served().WhileDrained(t.Context(), func(string) {}, func(ctx context.Context) error {
		h.WantOpened()
		_, err := h.Mover().UndoDrain(ctx, "tank")
		rig.WantKind(t, err, fault.Busy)
		h.store(standby)
		return nil
	}))
	for range 2 {
		rig.Must(t, h.Reconcile(t.Context()))
		h.WantOpened()
		h.WantStates("exported exported")
		rig.WantKind(t, h.Delete(t.Context(), h.DiskVolume.ID), fault.Unavailable, "standby")
		rig.WantKind(t, h.DrainPool(false), fault.Unavailable, "standby")
		if r := h.Mover().Reports(t.Context())[0]; r.GUID != "42" || r.Successor != "43" || r.Term != 1 {
			t.Errorf("the report is %+v", r)
		}
		if s, err := h.Mover().Service(t.Context(), "tank", h.Reconciler().Last()); err != nil || s.Problem != "" {
			t.Errorf("a failover pair would move its standby: %+v, %v", s, err)
		}
		h.PowerCycle()
	}
	h.store(record.Role{Revision: 3})
	h.WantStates("restoring restoring")
	rig.Must(t, errors.Join(h.Reconcile(t.Context()), h.served().AwaitServed(t.Context())))
	h.WantServed()
}

func TestFailedHandoverEndsTheDrain(t *testing.T) {
	h := newHost(t)
	rig.WantKind(t, h.served().WhileDrained(t.Context(), func(string) {}, func(context.Context) error { return fault.New(fault.Aborted, "failed") }), fault.Aborted)
	rig.Must(t, h.Reconcile(t.Context()))
	h.WantServed()
}

func TestWithdrawNeedsNoNodes(t *testing.T) {
	h := newHost(t)
	h.OnAwait = func() error { return errors.New("no answer") }
	h.store(record.Role{IsStandby: true, Revision: 2})
	rig.Must(t, h.served().Withdraw(t.Context()))
	h.WantOpened()
}

// Only a publication without an ID has the file handles of its filesystem.
func TestEachFilesystemHasItsOwnID(t *testing.T) {
	h := newHost(t)
	h.Publisher().WaitForUpgrade(func() bool { return false })
	older, err := record.Publication{NodeID: rig.NodeA, Mode: volume.SingleNodeWriter, Type: volume.Mount}.Setting("worker-a")
	rig.Must(t, errors.Join(err, h.ZFS().Set(t.Context(), rig.Parent+"/share", older), h.ZFS().Inherit(t.Context(), rig.Parent+"/share", volume.PropLastPublication)))
	h.MustPublish(rig.To(h.ShareVolume, rig.NodeA))
	if ids := h.exportedIDs(); len(ids) > 0 {
		t.Fatalf("a mounted volume has got the new ID %s", ids)
	}
	rig.Must(t, h.served().StoreFilesystemID(t.Context(), "share"))
	if ids := h.exportedIDs(); !slices.Equal(ids, []string{"fsid=c1e2b12e-001d-acc0-0000-000000000000"}) {
		t.Fatalf("the IDs are %s", ids)
	}
	other := h.MustCreate(rig.Request("other", volume.NFS))
	rig.Must(t, h.ZFS().Set(t.Context(), rig.Parent+"/other", zfs.Setting{Name: volume.PropFilesystemID, Value: h.Property(rig.Parent+"/share", volume.PropFilesystemID)}))
	h.MustPublish(rig.To(other, rig.NodeA))
	diverged := rig.Parent + "/" + record.DivergedPrefix + "share.1"
	h.Replicate("share", diverged)
	adopted, err := h.NewAdopter(h.Devices()).Adopt(t.Context(), adopt.Request{Dataset: diverged, Name: "adopted"})
	rig.Must(t, err)
	h.store(record.Role{Revision: 2}) // a publish now stores no ID
	h.MustPublish(rig.To(adopted, rig.NodeA))
	if ids := h.exportedIDs(); len(ids) != 3 {
		t.Errorf("three volumes have the IDs %s", ids)
	}
}

func TestPromotedDiskHasAnotherTarget(t *testing.T) {
	h := newHost(t)
	before := h.MustPublish(rig.To(h.DiskVolume, rig.NodeB))
	rig.Must(t, h.Unpublish(t.Context(), h.DiskVolume.ID, ""))
	rig.Must(t, h.ZFS().Set(t.Context(), rig.Parent+"/disk", zfs.Setting{Name: volume.PropGeneration, Value: "1"}))
	after, err := volume.ParsePublishContext(h.MustPublish(rig.To(h.DiskVolume, rig.NodeB)))
	if err != nil || after.Serial[:25] == before["serial"][:25] || !strings.HasSuffix(after.IQN, after.Serial) {
		t.Fatalf("the context is %+v after %v: %v", after, before, err)
	}
	password := chap.Derive(chap.NodeKey(h.Config.MasterKey, "worker-b"), "worker-b", after.Serial).Password
	h.Start()
	if h.WantServed(); !strings.Contains(strings.Join(h.Targets(), "\n"), password) {
		t.Error("the target lacks the password that the node derives")
	}
	last := h.Reconciler().Last()
	s, err := h.Mover().Service(t.Context(), "tank", last)
	orphans, unlisted := h.NewFinder(nil).List(t.Context())
	if err != nil || unlisted != nil || s.Problem != "" || len(orphans) > 0 || len(last.Repairs) > 0 {
		t.Errorf("the target is not recognized: %+v, %v, %v, %v, %v", s, orphans, last.Repairs, err, unlisted)
	}
	rig.Must(t, h.Unpublish(t.Context(), h.DiskVolume.ID, ""))
	h.WantOpened("share 192.0.2.21 rw")
}

func TestSnapshotsOfRoundsKeepNothing(t *testing.T) {
	h := newHost(t)
	h.snapshot("disk")
	plain, source := h.MustCreate(rig.Request("plain", volume.ISCSI)), h.MustCreate(rig.Request("source", volume.NFS))
	kept := h.MustSnapshot("kept", source.ID)
	h.snapshot("source")
	proposal, err := h.Reverter().Plan(t.Context(), rollback.Target{VolumeID: source.ID, Snapshot: "kept"})
	rig.Must(t, errors.Join(err, proposal.Plan.Check(false)))
	h.snapshot("plain")
	h.PutInTrash("trashed", 1<<20)
	h.snapshot(strings.TrimPrefix(h.Trashed("tank/trashed").Dataset, rig.Parent+"/"))
	if h.Trashed("tank/trashed").Held {
		t.Error("a round holds the trash")
	}
	h.Restore("tank/trashed")
	rig.Must(t, errors.Join(h.Delete(t.Context(), plain.ID), h.Delete(t.Context(), source.ID)))
	h.WantSnapshots(kept.ID)
	rig.Must(t, errors.Join(h.DeleteSnapshot(t.Context(), kept.ID), h.Reconcile(t.Context())))
	if all := strings.Join(h.Datasets(), " "); strings.Contains(all, "plain") || strings.Contains(all, "source") {
		t.Errorf("deleted volumes remain: %s", all)
	}
	_, err = h.ZFS().Get(t.Context(), rig.Parent+"/disk@"+record.RoundPrefix+"1")
	rig.Must(t, err)
}

func TestPublishContextHasTheGeneration(t *testing.T) {
	h := newHost(t)
	h.store(record.Role{Revision: 2, Lineage: record.Lineage{ID: rig.StrayUUID, Generation: 3, GUIDs: []string{"42"}}})
	if got := h.MustPublish(rig.To(h.ShareVolume, rig.NodeA)); got["generation"] != "3" {
		t.Errorf("the context is %+v", got)
	}
}

func TestEachDeletionIsListedForTheStandby(t *testing.T) {
	h := newHost(t)
	isListed := func(uuid string) bool {
		d, err := h.ZFS().Get(t.Context(), rig.Parent+"/"+record.IncomingDir)
		rig.Must(t, err)
		return manifest.Manifest{Notes: manifest.NotesOf(zfs.Dataset{}, d)}.HasDestroyed(uuid)
	}
	rig.Must(t, h.Unpublish(t.Context(), h.DiskVolume.ID, ""))
	d, err := h.ZFS().Get(t.Context(), rig.Parent+"/"+path.Base(h.DiskVolume.ID))
	if rig.Must(t, err); isListed(record.UUIDOf(d)) {
		t.Error("a live volume is listed")
	}
	if rig.Must(t, h.Delete(t.Context(), h.DiskVolume.ID)); !isListed(record.UUIDOf(d)) {
		t.Error("the deleted volume is not listed")
	}
}
