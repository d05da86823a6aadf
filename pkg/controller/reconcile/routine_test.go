package reconcile_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// wantReads runs a reconcile, and checks its reads of snapshots and keys.
func (h idleHost) wantReads(when string, want ...string) {
	h.t.Helper()
	var mu sync.Mutex
	var got []string
	h.Pool.Observe(func(c fakezfs.Call) {
		mu.Lock()
		defer mu.Unlock()
		if slices.Contains([]string{"snapshots", "snapshotuses", "inventory", "keystates", "keystatesof"}, c.Verb) {
			got = append(got, c.Verb+" "+strings.ReplaceAll(c.Name, rig.Parent+"/", ""))
		}
	})
	defer h.Pool.Observe(nil)
	rig.Must(h.t, h.Reconcile(h.t.Context()))
	if !slices.Equal(got, want) {
		h.t.Errorf("%s: read %q, want %q", when, got, want)
	}
}

// settle runs the reconcile that follows a call.
func (h idleHost) settle() {
	h.t.Helper()
	h.wantListing("after the calls", true)
}

// countedExporter counts the readings of all exports.
type countedExporter struct {
	export.Exporter
	lists int
}

func (c *countedExporter) List(ctx context.Context) ([]export.Status, error) {
	c.lists++
	return c.Exporter.List(ctx)
}

func TestRoutinePassReadsCorrectExportsOnce(t *testing.T) {
	h := newIdleHost(t)
	counted := &countedExporter{Exporter: h.Exporters(storage.Quiet())[volume.ISCSI]}
	h.Config.Exporters = map[string]export.Exporter{volume.ISCSI: counted}
	h.Start()
	if counted.lists != 1 {
		t.Errorf("the exports were read %d times", counted.lists)
	}
	h.MustPublish(rig.To(h.MustCreate(rig.Request("stray", volume.ISCSI)), rig.NodeB))
	rig.Must(t, h.Pool.Inherit(t.Context(), rig.Parent+"/stray", volume.PropNode+"worker-b"))
	h.settle()
	h.WantOpened("worker-a")
}

func TestRoutinePassSkipsTheSnapshotsOfTombstones(t *testing.T) {
	h := newIdleHost(t)
	gone := h.MustCreate(rig.Request("gone", volume.NFS))
	rig.Must(t, h.Pool.TakeSnapshot(rig.Parent+"/gone@hourly"))
	rig.Must(t, h.Delete(t.Context(), gone.ID))
	h.settle()
	h.queue.post("snapshot", rig.Parent+"/v@hourly")
	h.wantReads("while a foreign snapshot keeps the tombstone")

	index := h.Pools().Find("tank").Index
	snapshot := index.ListTombstones()[0].Dataset.Name + "@hourly"
	rig.Must(t, h.Pool.Destroy(t.Context(), snapshot))
	h.queue.post("destroy", snapshot)
	h.wantReads("after the snapshot is destroyed", "snapshotuses "+record.TombstoneDir)
	h.WantDatasets("v")
}

func TestRoutinePassReadsTheTrashOnlyWhenAVolumeExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newIdleHost(t)
		old := h.MustCreate(rig.With(rig.Request("old", volume.NFS), "keepDeleted", "1h"))
		rig.Must(t, h.Delete(t.Context(), old.ID))
		time.Sleep(30 * time.Minute)
		h.settle()
		h.wantReads("before the expiry")
		time.Sleep(31 * time.Minute)
		h.wantReads("after the expiry", "inventory "+record.TombstoneDir)
		h.WantDatasets("v")
	})
}

func TestTrashIsMeasuredWhileAFullPoolHasDeletedClones(t *testing.T) {
	h := newIdleHost(t)
	h.Pool.Resize(10 * rig.GiB)
	source := h.MustCreate(rig.Sized(rig.Request("source", volume.NFS), 20*rig.GiB, 0))
	clone := h.MustCreate(rig.KeptFor7d(rig.From(rig.Sized(rig.Request("clone", volume.NFS), 20*rig.GiB, 0), rig.OfVolume(source.ID))))
	rig.Must(t, h.Delete(t.Context(), clone.ID))
	h.settle()
	h.wantReads("while the pool has room")
	rig.Must(t, h.Pool.Write(rig.Parent+"/source", 9*rig.GiB+rig.GiB/2))
	h.wantReads("while the pool lacks its headroom", "inventory "+rig.Parent)
}

func TestRoutinePassReadsOnlyKeysThatCanBeUnloaded(t *testing.T) {
	h := newIdleHost(t, rig.WithKMS(t))
	h.MustCreate(rig.Encrypted("mounted", volume.NFS))
	h.MustPublish(rig.To(h.MustCreate(rig.Encrypted("exported", volume.ISCSI)), rig.NodeA))
	h.MustCreate(rig.Encrypted("closed", volume.ISCSI))
	h.settle()
	h.wantReads("in an idle pass", "keystatesof closed")

	rig.Must(t, h.Pool.UnloadKey(t.Context(), rig.Parent+"/closed"))
	rig.Must(t, h.LoseConfigfs(t.Context()))
	rig.Must(t, h.Pool.UnloadKey(t.Context(), rig.Parent+"/exported"))
	h.wantReads("after two keys were unloaded", "keystatesof closed exported")
	h.WantKeyLoaded("closed", true)
	h.WantKeyLoaded("exported", true)

	h.queue.afterRead = func() { rig.Must(t, h.Pool.Destroy(t.Context(), rig.Parent+"/closed")) }
	h.wantReads("after a volume has just disappeared", "keystatesof closed", "keystates "+rig.Parent)
}
