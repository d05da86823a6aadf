package destroy_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// Foreign snapshots are neither listed nor deleted. They keep a tombstone until they are
// destroyed.
func TestForeignSnapshots(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.Request("v", protocol))
		rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/v@backup"))
		rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/v@tarn:odd name"))
		rig.Must(t, e.Pool.Put(rig.Parent+"/v@backup", "com.example:owner", "me"))
		rig.Must(t, e.Reconcile(t.Context()))
		e.WantSnapshots()
		rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/v@backup"))
		_, err := e.GetSnapshot(t.Context(), "tank/v@backup")
		rig.WantKind(t, err, fault.NotFound)
		e.MustSnapshot("s", v.ID)
		rig.Must(t, e.Delete(t.Context(), v.ID))
		rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/v@s"))
		rig.Must(t, e.Reconcile(t.Context()))
		tombstones := e.Datasets()
		if len(tombstones) != 3 {
			t.Fatalf("datasets are %q", tombstones)
		}
		for _, name := range tombstones[1:] {
			rig.Must(t, e.Pool.Destroy(t.Context(), rig.Parent+"/"+name))
		}
		rig.Must(t, e.Reconcile(t.Context()))
		e.WantDatasets()
	})
}

// With DeleteForeignSnapshots, a tombstone is destroyed once its foreign snapshots have no
// holds or clones.
func TestDeleteForeignSnapshots(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		e.MustCreate(rig.Request("v", protocol))
		rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/v@a"))
		rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/v@b"))
		e.MustSnapshot("s", "tank/v")
		rig.Must(t, e.Reconcile(t.Context()))
		e.WantDatasets("v", "v@a", "v@b", "v@s")
		rig.Must(t, e.Delete(t.Context(), "tank/v"))
		rig.Must(t, e.Reconcile(t.Context()))
		tombstone := e.Datasets()[0]
		stays := func(why string) {
			t.Helper()
			rig.Must(t, e.Reconcile(t.Context()))
			if got := e.Datasets(); !slices.Contains(got, tombstone+"@a") || !slices.Contains(got, tombstone+"@b") {
				t.Errorf("%s: datasets are %q", why, got)
			}
		}
		stays("it has a snapshot of ours")
		rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/v@s"))
		release, err := e.Pool.HoldSnapshot(rig.Parent + "/" + tombstone + "@b")
		rig.Must(t, err)
		stays("one is held")
		release()
		rig.Must(t, e.Pool.MakeClone(rig.Parent+"/"+tombstone+"@b", "tank/foreign"))
		stays("one has a clone")
		rig.Must(t, e.Pool.Destroy(t.Context(), "tank/foreign"))
		rig.Must(t, e.Reconcile(t.Context()))
		e.WantDatasets()
	}, func(c *controller.Config) { c.DeleteForeignSnapshots = true })
}

// The driver's snapshots are never treated as foreign, even if the volume's uuid is damaged.
func TestDeleteForeignSnapshotsOnly(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		e.MustCreate(rig.Request("v", protocol))
		id := e.MustSnapshot("s", "tank/v").ID
		rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/v@a"))
		rig.Must(t, e.Pool.Put(rig.Parent+"/v", "tarn:uuid", "none"))
		rig.Must(t, e.Delete(t.Context(), "tank/v"))
		rig.Must(t, e.Reconcile(t.Context()))
		e.Start()
		e.WantSnapshots("tank/v@s")
		rig.Must(t, e.DeleteSnapshot(t.Context(), id))
		rig.Must(t, e.Reconcile(t.Context()))
		e.WantDatasets()
	}, func(c *controller.Config) { c.DeleteForeignSnapshots = true })
}

// A reconcile needs one listing for any number of tombstones with foreign snapshots.
func TestHeldTombstonesAreCheap(t *testing.T) {
	e := rig.New(t, rig.Only("iscsi"))
	count := func() int { return e.Commands(func() { rig.Must(t, e.Reconcile(t.Context())) }) }
	none := count()
	for i := range 5 {
		id := e.MustCreate(rig.Request(fmt.Sprint("v", i), "iscsi")).ID
		rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+id[len("tank"):]+"@backup"))
		rig.Must(t, e.Delete(t.Context(), id))
	}
	if n := count(); n > none+1 {
		t.Errorf("a reconcile takes %d commands, without tombstones %d", n, none)
	}
}

// Deleting a held snapshot frees its name immediately. It is destroyed when the hold is
// released.
func TestDeleteHeldSnapshot(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", "nfs"))
	first := e.MustSnapshot("s", v.ID)
	release, err := e.Pool.HoldSnapshot(rig.Parent + "/v@s")
	rig.Must(t, err)
	rig.Must(t, e.DeleteSnapshot(t.Context(), first.ID))
	e.WantSnapshots()
	second := e.MustSnapshot("s", v.ID)
	if !second.Created.After(first.Created) {
		t.Error("it is the first snapshot still")
	}
	rig.Must(t, e.Reconcile(t.Context()))
	release()
	rig.Must(t, e.DeleteSnapshot(t.Context(), second.ID))
	e.WantDatasets("v")
}
