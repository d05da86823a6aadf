package controller_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
)

// Foreign snapshots are neither listed nor deleted. They keep a tombstone until they are
// destroyed.
func TestForeignSnapshots(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		v := e.create(request("v", protocol))
		must(t, e.Pool.TakeSnapshot(parent+"/v@backup"))
		must(t, e.Pool.TakeSnapshot(parent+"/v@tarn:odd name"))
		must(t, e.Pool.Put(parent+"/v@backup", "com.example:owner", "me"))
		must(t, e.Reconcile(t.Context()))
		e.wantSnapshots()
		must(t, e.DeleteSnapshot(t.Context(), "tank/v@backup"))
		_, err := e.GetSnapshot(t.Context(), "tank/v@backup")
		wantKind(t, err, fault.NotFound)
		e.snapshot("s", v.ID)
		must(t, e.Delete(t.Context(), v.ID))
		must(t, e.DeleteSnapshot(t.Context(), "tank/v@s"))
		must(t, e.Reconcile(t.Context()))
		tombstones := e.datasets()
		if len(tombstones) != 3 {
			t.Fatalf("datasets are %q", tombstones)
		}
		for _, name := range tombstones[1:] {
			must(t, e.Pool.Destroy(t.Context(), parent+"/"+name))
		}
		must(t, e.Reconcile(t.Context()))
		e.wantDatasets()
	})
}

// With DeleteForeignSnapshots, a tombstone is destroyed once its foreign snapshots have no
// holds or clones.
func TestDeleteForeignSnapshots(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		e.create(request("v", protocol))
		must(t, e.Pool.TakeSnapshot(parent+"/v@a"))
		must(t, e.Pool.TakeSnapshot(parent+"/v@b"))
		e.snapshot("s", "tank/v")
		must(t, e.Reconcile(t.Context()))
		e.wantDatasets("v", "v@a", "v@b", "v@s")
		must(t, e.Delete(t.Context(), "tank/v"))
		must(t, e.Reconcile(t.Context()))
		tombstone := e.datasets()[0]
		stays := func(why string) {
			t.Helper()
			must(t, e.Reconcile(t.Context()))
			if got := e.datasets(); !slices.Contains(got, tombstone+"@a") || !slices.Contains(got, tombstone+"@b") {
				t.Errorf("%s: datasets are %q", why, got)
			}
		}
		stays("it has a snapshot of ours")
		must(t, e.DeleteSnapshot(t.Context(), "tank/v@s"))
		release, err := e.Pool.HoldSnapshot(parent + "/" + tombstone + "@b")
		must(t, err)
		stays("one is held")
		release()
		must(t, e.Pool.MakeClone(parent+"/"+tombstone+"@b", "tank/foreign"))
		stays("one has a clone")
		must(t, e.Pool.Destroy(t.Context(), "tank/foreign"))
		must(t, e.Reconcile(t.Context()))
		e.wantDatasets()
	}, func(c *controller.Config) { c.DeleteForeignSnapshots = true })
}

// The driver's snapshots are never treated as foreign, even if the volume's uuid is damaged.
func TestDeleteForeignSnapshotsOnly(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		e.create(request("v", protocol))
		id := e.snapshot("s", "tank/v").ID
		must(t, e.Pool.TakeSnapshot(parent+"/v@a"))
		must(t, e.Pool.Put(parent+"/v", "tarn:uuid", "none"))
		must(t, e.Delete(t.Context(), "tank/v"))
		must(t, e.Reconcile(t.Context()))
		e.start()
		e.wantSnapshots("tank/v@s")
		must(t, e.DeleteSnapshot(t.Context(), id))
		must(t, e.Reconcile(t.Context()))
		e.wantDatasets()
	}, func(c *controller.Config) { c.DeleteForeignSnapshots = true })
}

// A reconcile needs one listing for any number of tombstones with foreign snapshots.
func TestHeldTombstonesAreCheap(t *testing.T) {
	e := newEnv(t, only("iscsi"))
	count := func() int { return e.commands(func() { must(t, e.Reconcile(t.Context())) }) }
	none := count()
	for i := range 5 {
		id := e.create(request(fmt.Sprint("v", i), "iscsi")).ID
		must(t, e.Pool.TakeSnapshot(parent+id[len("tank"):]+"@backup"))
		must(t, e.Delete(t.Context(), id))
	}
	if n := count(); n > none+1 {
		t.Errorf("a reconcile takes %d commands, without tombstones %d", n, none)
	}
}

// Deleting a held snapshot frees its name immediately. It is destroyed when the hold is
// released.
func TestDeleteHeldSnapshot(t *testing.T) {
	e := newEnv(t)
	v := e.create(request("v", "nfs"))
	first := e.snapshot("s", v.ID)
	release, err := e.Pool.HoldSnapshot(parent + "/v@s")
	must(t, err)
	must(t, e.DeleteSnapshot(t.Context(), first.ID))
	e.wantSnapshots()
	second := e.snapshot("s", v.ID)
	if !second.Created.After(first.Created) {
		t.Error("it is the first snapshot still")
	}
	must(t, e.Reconcile(t.Context()))
	release()
	must(t, e.DeleteSnapshot(t.Context(), second.ID))
	e.wantDatasets("v")
}
