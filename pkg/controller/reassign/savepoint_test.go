package reassign_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// savepoints returns the names of the snapshots of rebinds, oldest first.
func (h *host) savepoints() (names []string) {
	h.T.Helper()
	list, err := h.Snapshots().Inventory(h.T.Context())
	rig.Must(h.T, err)
	for _, e := range list {
		if e.Kind == report.KindRebind {
			names = append(names, e.Name)
		}
	}
	return names
}

func (h *host) wantSavepoints(count int) []string {
	h.T.Helper()
	names := h.savepoints()
	if len(names) != count {
		h.T.Fatalf("the snapshots of rebinds are %q, want %d", names, count)
	}
	return names
}

// WantDatasets ignores the snapshots of rebinds, whose names depend on the time.
func (h *host) WantDatasets(want ...string) {
	h.T.Helper()
	got := slices.DeleteFunc(h.Datasets(), func(name string) bool {
		of, short, _ := strings.Cut(name, "@")
		d, err := h.Pool.Get(h.T.Context(), dataset(of))
		rig.Must(h.T, err)
		return record.ReadSavepoints(d).Has(short)
	})
	wantEqual(h.T, "the datasets", fmt.Sprint(got), fmt.Sprint(want))
}

func (h *host) saving() record.Saving {
	h.T.Helper()
	_, r, err := h.Pools().Load(h.T.Context(), h.candidate().ID(), pool.AnyState)
	rig.Must(h.T, err)
	return r.Saving()
}

func TestStateBeforeEachRebindCanBeRescued(t *testing.T) {
	eachProtocol(t, func(t *testing.T, h *host) {
		h.begin()
		h.DeleteAll("pvc-1")
		h.rebind("pvc-2", fromTrash)
		h.use("pvc-2", func() { h.WriteData("pvc-2", h.protocol, "wiped") })
		for range 2 {
			h.cluster.Bind(h.request("pvc-3"), fromPool)
		}
		first := h.wantSavepoints(2)[0]
		cloned, err := h.Provisioner().CloneScheduled(t.Context(), provision.CloneRequest{Volume: "shop/data", Snapshot: first})
		rig.Must(t, err)
		name := strings.TrimPrefix(cloned.Volume.ID, "tank/")
		h.use(name, func() { h.WantData(name, h.protocol, "orders") })
		p, err := h.Reverter().Plan(t.Context(), rollback.Target{VolumeID: "tank/pvc-3", Snapshot: first})
		rig.Must(t, err)
		_, err = h.Reverter().Apply(t.Context(), p.Plan.Request(false))
		rig.WantKind(t, err, fault.Precondition, "--destroy-newer")
		_, err = h.Reverter().Apply(t.Context(), p.Plan.Request(true))
		rig.Must(t, err)
		h.use("pvc-3", func() { h.WantData("pvc-3", h.protocol, "orders") })
	}, "encryption", "on", "relock", "true", "thin", "false")
}

func TestRetriesOfARebindShareOneSnapshot(t *testing.T) {
	h := newHost(rig.New(t), nfs)
	h.begin()
	h.refuse("snapshot")
	h.cluster.WantPending(h.request("pvc-2"), "cannot keep the state")
	h.refuse("rename")
	for range 2 {
		h.cluster.WantPending(h.request("pvc-2"), "cannot rename")
	}
	h.refuse("")
	h.rebind("pvc-2", fromPool)
	wantEqual(t, "the snapshot", h.wantSavepoints(1)[0], h.saving().Savepoint.Name())
}

func TestSnapshotOfARebindLastsForKeepDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(rig.New(t), nfs, "snapshots", "hourly=1")
		h.begin()
		h.rebind("pvc-2", fromPool, "keepDeleted", "2d")
		for range 24 {
			h.WriteData("pvc-2", nfs, "orders")
			h.pass(time.Hour)
			h.Scheduler().Check(t.Context(), h.Pools().Find("tank"), time.Now())
		}
		h.rebind("pvc-3", fromPool)
		rig.Must(t, h.Provisioner().Protect(t.Context(), provision.ProtectRequest{All: true, Parameters: map[string]string{"rebind": "false", "snapshots": "none"}}, func(report.Protection) {}))
		h.restart()
		h.pass(23 * time.Hour)
		second := h.wantSavepoints(2)[1]
		h.pass(2 * time.Hour)
		wantEqual(t, "the remaining snapshot", h.wantSavepoints(1)[0], second)
		h.pass(6 * day)
		h.wantSavepoints(0)
		wantEqual(t, "the number of datasets with the scheduled snapshot", len(h.Datasets()), 2)
	})
}

func TestSnapshotOfARebindKeepsNoDeletedVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(rig.New(t), nfs)
		h.begin()
		h.rebind("pvc-2", fromPool, "keepDeleted", "30d")
		h.rebind("pvc-3", fromPool, "keepDeleted", "1d")
		h.DeleteAll("pvc-3")
		h.pass(25 * time.Hour)
		h.WantEmpty()
	})
}

func TestRebindWithoutRoomForItsSnapshotWarns(t *testing.T) {
	for free, fits := range map[int64]bool{190: false, 210: true} {
		h := newHost(rig.New(t), nfs, "thin", "false")
		h.limit(1000 * rig.MiB)
		request := func(name string) provision.CreateRequest { return rig.Sized(h.request(name), 200*rig.MiB, 0) }
		h.cluster.Bind(request("pvc-1"), "")
		rig.Must(t, h.Pool.Write(dataset("pvc-1"), 100*rig.MiB))
		h.MustCreate(rig.Request("live", nfs))
		h.leave(free * rig.MiB)
		h.DeleteAll("pvc-1")
		for range 2 {
			h.cluster.Bind(request("pvc-2"), fromTrash)
			if (len(h.savepoints()) == 1) != fits || strings.Contains(h.cluster.Event, "a snapshot needs 200") == fits {
				t.Errorf("with %d MiB, the event is %q", free, h.cluster.Event)
			}
			h.restart()
		}
	}
}

func TestFullPoolEndsTheSnapshotBetweenTheOtherTrashAndDeletedVolumes(t *testing.T) {
	h := newSmallHost(t)
	request := func(name string) provision.CreateRequest {
		return rig.Sized(h.request(name, claimKey, "wal", "thin", "false"), 100*rig.MiB, 0)
	}
	h.cluster.Bind(request("pvc-w1"), "")
	rig.Must(t, h.Pool.Write(dataset("pvc-w1"), 50*rig.MiB))
	h.cluster.Bind(request("pvc-w2"), fromPool)
	h.PutInTrash("other", 20*rig.MiB)
	h.leave(5 * rig.MiB)
	h.WantTrash("pvc-1")
	name := h.wantSavepoints(1)[0]
	h.leave(5 * rig.MiB)
	h.WantTrash("pvc-1")
	h.wantSavepoints(0)
	wantEqual(t, "the reported snapshot", h.Trash().State(h.Pools().Find("tank")).Recent[1].Snapshot, name)
	h.leave(5 * rig.MiB)
	h.WantTrash()
}

func TestFullPoolKeepsASnapshotThatFreesNothing(t *testing.T) {
	h := newSmallHost(t)
	h.cluster.Bind(h.request("pvc-w1", claimKey, "wal"), "")
	h.cluster.Bind(h.request("pvc-w2", claimKey, "wal"), fromPool)
	h.leave(5 * rig.MiB)
	h.WantTrash()
	h.wantSavepoints(1)
}
