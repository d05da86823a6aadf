package reassign_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/adopt"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

const firstSnapshot = "tank/pvc-1@s"

// rebindWithSnapshot leaves the volume pvc-2 with firstSnapshot.
func (h *host) rebindWithSnapshot() {
	h.T.Helper()
	h.begin()
	h.MustSnapshot("s", "tank/pvc-1")
	h.rebind("pvc-2", fromPool)
}

func TestSnapshotsKeepTheirIDs(t *testing.T) {
	eachProtocol(t, func(t *testing.T, h *host) {
		h.rebindWithSnapshot()
		second := h.MustSnapshot("t", "tank/pvc-2")
		h.DeleteAll("pvc-2")
		h.rebind("pvc-3", fromTrash)
		h.use("pvc-3", func() { h.WriteData("pvc-3", h.protocol, "mistake") })
		for _, mode := range []string{"linked", "full"} {
			h.WantSnapshots(firstSnapshot, second.ID)
			wantEqual(t, "a retry", h.MustSnapshot("t", "tank/pvc-2"), second)
			h.MustCreate(rig.From(rig.With(rig.Request(mode, h.protocol), "cloneMode", mode), rig.OfSnapshot(firstSnapshot)))
			h.use(mode, func() { h.WantData(mode, h.protocol, "orders") })
			h.DeleteAll(mode)
			h.restart()
		}
		rig.Must(t, h.DeleteSnapshot(t.Context(), second.ID))
		p, err := h.Reverter().Plan(t.Context(), rollback.Target{VolumeID: "tank/pvc-3", Snapshot: firstSnapshot})
		rig.Must(t, err)
		_, err = h.Reverter().Apply(t.Context(), p.Plan.Request(true))
		rig.Must(t, err)
		h.rebind("pvc-4", fromPool)
		h.DeleteAll("pvc-4")
		rig.Must(t, h.Trash().Discard(t.Context(), h.Trashed("pvc-4")))
		h.WantSnapshots(firstSnapshot)
		rig.Must(t, h.DeleteSnapshot(t.Context(), firstSnapshot))
		h.WantEmpty()
	}, "encryption", "on", "relock", "true")
}

func TestGroupKeepsItsIDs(t *testing.T) {
	h := newHost(rig.New(t), nfs)
	h.begin()
	g, err := h.CreateGroup(t.Context(), "g", []string{"tank/pvc-1", h.MustCreate(rig.Request("wal", iscsi)).ID}, nil)
	rig.Must(t, err)
	members := []string{g.Snapshots[0].ID, g.Snapshots[1].ID}
	for _, name := range []string{"pvc-2", "pvc-3"} {
		h.rebind(name, fromPool)
		got, err := h.GetGroup(t.Context(), g.ID, members)
		rig.Must(t, err)
		wantEqual(t, "the group", fmt.Sprint(got), fmt.Sprint(g))
		h.restart()
	}
	rig.Must(t, h.Pools().Exclusive("DeleteVolume", "tank/pvc-3").Do(t.Context(), func(ctx context.Context) error {
		rig.WantKind(t, h.DeleteGroup(ctx, g.ID, members), fault.Busy)
		rig.WantKind(t, h.DeleteSnapshot(ctx, members[0]), fault.Busy)
		return nil
	}))
	h.MustCreate(rig.From(rig.Request("copy", nfs), rig.OfSnapshot(members[0])))
	rig.Must(t, h.DeleteGroup(t.Context(), g.ID, members))
	h.WantData("copy", nfs, "orders")
	h.WantSnapshots()
}

func TestSnapshotThatWasDestroyedByHandCanBeDeleted(t *testing.T) {
	h := newHost(rig.New(t), nfs)
	h.rebindWithSnapshot()
	rig.Must(t, h.Pool.Destroy(t.Context(), dataset("pvc-2@s")))
	rig.Must(t, h.DeleteSnapshot(t.Context(), firstSnapshot))
}

func (h *host) adopt(dataset string) {
	h.T.Helper()
	_, err := h.PassiveService().NewAdopter(h.Devices()).Adopt(h.T.Context(), adopt.Request{Dataset: dataset})
	rig.Must(h.T, err)
	h.restart()
}

func TestCopyGetsItsOwnSnapshotIDs(t *testing.T) {
	h := newHost(rig.New(t), nfs)
	h.rebindWithSnapshot()
	for _, name := range []string{"adopted", "before", "subsequent"} {
		h.Replicate("pvc-2", dataset(name))
	}
	h.adopt(dataset("adopted"))
	h.WantSnapshots("tank/adopted@s", firstSnapshot)
	rig.Must(t, h.DeleteSnapshot(t.Context(), firstSnapshot))
	h.cluster.WantPending(h.request("pvc-3"), "earlier volumes")
	h.WantDatasets("adopted", "adopted@s", "before", "before@s", "pvc-2", "subsequent", "subsequent@s")
}

func TestCopyThatReplacesItsVolumeKeepsTheSnapshotIDs(t *testing.T) {
	h := newHost(rig.New(t), nfs)
	h.rebindWithSnapshot()
	h.Replicate("pvc-2", "tank/pvc-2")
	h.DeleteAll("pvc-2")
	h.adopt("tank/pvc-2")
	h.WantSnapshots(firstSnapshot)
	rig.Must(t, h.DeleteSnapshot(t.Context(), firstSnapshot))
	h.WantSnapshots()
}

func TestScheduleContinues(t *testing.T) {
	h := newHost(rig.New(t), iscsi, "snapshots", "hourly=2")
	h.begin()
	var want []string
	for hour, name := range []string{"pvc-2", "pvc-3", "pvc-4"} {
		now := time.Date(2027, 1, 1, hour, 0, 4, 0, time.UTC)
		h.rebind(name, fromPool)
		h.WriteData(name, iscsi, "orders")
		rig.Must(t, h.Reconcile(t.Context()))
		h.Scheduler().Check(t.Context(), h.Pools().Find("tank"), now)
		want = append(want, "pvc-4@"+record.ScheduledName(now))
	}
	h.WantDatasets("pvc-4", want[1], want[2])
}
