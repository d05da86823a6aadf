package reassign_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/claims"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestRebindImpliesATrash(t *testing.T) {
	h := newHost(rig.New(t), nfs)
	wantKept := func(name string, want time.Duration) {
		h.DeleteAll(name)
		e := h.Trashed(name)
		wantEqual(t, "the time in the trash", e.Expires.Sub(e.Deleted), want)
	}
	for _, zero := range []string{"0", "0s", "0d"} {
		_, err := h.cluster.Try(h.request("pvc-1", "keepDeleted", zero))
		rig.WantKind(t, err, fault.Invalid, "needs the trash")
	}
	h.begin("rebind", "false", "keepDeleted", "0")
	h.cluster.WantPending(h.request("pvc-2"), "tarn protect")
	rig.Must(t, h.Provisioner().Protect(t.Context(), provision.ProtectRequest{All: true, Parameters: map[string]string{"rebind": "true"}}, func(report.Protection) {}))
	wantKept("pvc-1", 7*day)
	h.rebind("pvc-2", fromTrash, "rebind", " Yes", "keepDeleted", "30d")
	wantKept("pvc-2", 30*day)
	h.rebind("pvc-3", fromTrash)
	rig.Must(t, h.Pool.Put(dataset("pvc-3"), volume.PropPolicy, `{"rebind":tru`))
	wantKept("pvc-3", 30*day) // a class without a time does not shorten it
	rig.Must(t, h.Trash().Discard(t.Context(), h.Trashed("pvc-3")))
	h.cluster.Bind(h.request("pvc-4"), "has no backup")
}

func TestOlderVolumeBelongsToTheClusterThatDeletesIt(t *testing.T) {
	h := newHost(rig.New(t), nfs)
	v := h.MustCreate(h.request("pvc-1"))
	h.cluster.WantPending(h.request("pvc-2"), "unknown cluster")
	rig.Must(t, h.DeleteFor(t.Context(), v.ID, h.cluster.Name))
	h.cluster.Bind(h.request("pvc-2"), fromTrash)
}

func TestEvictionKeepsTheClaimWaiting(t *testing.T) {
	h := newHost(rig.New(t), nfs)
	h.begin()
	rig.Must(t, h.Pool.Write(dataset("pvc-1"), 100*rig.MiB))
	h.refuse("set")
	h.DeleteAll("pvc-1")
	h.limit(101 * rig.MiB)
	h.WantTrash("pvc-1")
	h.refuse("")
	h.restart()
	h.cluster.WantPending(h.request("pvc-2"), "destroyed early", reassign.AskForEmpty)
	h.WantDatasets()
	h.cluster.Annotation = volume.RebindEmpty
	h.cluster.Bind(h.request("pvc-2"), "an empty volume")
	h.cluster.Annotation = ""
	h.DeleteAll("pvc-2")
	h.cluster.Bind(h.request("pvc-3"), fromTrash)
}

func TestRefusedDeletionKeepsTheDataForTheNextClaim(t *testing.T) {
	h := newHost(rig.New(t), nfs)
	h.begin()
	h.Fill(rig.Request("other", nfs), 100*rig.MiB)
	claims.ExceedQuota(h.Env, "other")
	rig.WantKind(t, h.Delete(t.Context(), "tank/pvc-1"), fault.Exhausted, "--rebind=false")
	h.restart()
	h.cluster.Bind(h.request("pvc-2"), fromPool)
	h.WantData("pvc-2", nfs, "orders")
	h.DeleteAll("pvc-1") // the retry for the old PersistentVolume
	h.WantData("pvc-2", nfs, "orders")
}

func TestEvictionRemovesOnlyOldNotes(t *testing.T) {
	h := newHost(rig.New(t), nfs)
	for uuid, age := range map[string]time.Duration{"recent": 89 * day, "old": 91 * day} {
		rig.Must(t, h.Pool.Put(dataset(record.IncomingDir), volume.PropEvicted+uuid, fmt.Sprintf(`{"deleted":%q}`, time.Now().Add(-age).Format(time.RFC3339))))
	}
	h.Fill(h.request("pvc-1"), 100*rig.MiB)
	h.DeleteAll("pvc-1")
	h.limit(101 * rig.MiB)
	h.WantTrash()
	notes, err := h.Trash().ReadNotes(t.Context(), h.Pools().Find("tank"), record.Evicted)
	rig.Must(t, err)
	wantEqual(t, "the notes", strings.Join(slices.Sorted(maps.Keys(notes)), " "), h.candidate().UUID+" recent")
}

func TestThickVolumeIsReservedAgainIfItFits(t *testing.T) {
	eachProtocol(t, func(t *testing.T, h *host) {
		h.begin("thin", "false")
		reserved := h.Property(dataset("pvc-1"), "refreservation")
		h.DeleteAll("pvc-1")
		h.rebind("pvc-2", fromTrash)
		wantEqual(t, "the reservation", h.Property(dataset("pvc-2"), "refreservation"), reserved)
		h.DeleteAll("pvc-2")
		h.limit(500 * rig.MiB)
		h.cluster.Bind(h.request("pvc-3"), fromTrash)
		h.WantData("pvc-3", h.protocol, "orders")
	})
}

func TestFullPoolGivesNoEmptyVolume(t *testing.T) {
	h := newHost(rig.New(t), nfs)
	h.begin()
	h.Fill(rig.Request("other", nfs), 100*rig.MiB)
	h.DeleteAll("pvc-1")
	claims.ExceedQuota(h.Env, "other")
	h.cluster.WantPending(h.request("pvc-2"), "out of space")
	h.limit(rig.GiB)
	h.rebind("pvc-2", fromTrash)
	claims.ExceedQuota(h.Env, "other")
	h.cluster.Bind(h.request("pvc-3"), fromPool)
}
