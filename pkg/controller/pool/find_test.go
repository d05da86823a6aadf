package pool_test

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/snapshot"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestEveryCommandAcceptsTheSameNames(t *testing.T) {
	e := rig.New(t, rig.WithKMS(t))
	claim := func(name, namespace, claim string) {
		e.MustCreate(rig.Encrypted(name, "nfs", "keepDeleted", "1d", "csi.storage.k8s.io/pv/name", "pv-of-"+name,
			"csi.storage.k8s.io/pvc/namespace", namespace, "csi.storage.k8s.io/pvc/name", claim))
	}
	claim("pvc-1", "tank", "data") // the namespace has the name of the pool
	d, err := e.Pool.Get(t.Context(), rig.Parent+"/pvc-1")
	rig.Must(t, err)
	uuid, _ := d.Own(volume.PropUUID)
	names := []string{"tank/pvc-1", "pvc-1", "pv-of-pvc-1", "tank/data", uuid}
	wantFound := func(name, want string) {
		t.Helper()
		if got, err := e.Pools().FindVolume(t.Context(), name); got != want {
			t.Errorf("%s is volume %q (%v), want %s", name, got, err, want)
		}
	}
	wantKey := func(name string) {
		t.Helper()
		if got, errs := e.ManageKeys(keyring.Request{Action: keyring.Verify, Volume: name}); got != "verified" {
			t.Errorf("the key of %s: %s %s", name, got, errs)
		}
	}
	for _, name := range append(names, d.Name) {
		wantFound(name, "tank/pvc-1")
		wantKey(name)
	}
	rig.Must(t, e.Delete(t.Context(), "tank/pvc-1"))
	for _, name := range names {
		wantKey(name)
		_, err := e.Trash().List(t.Context()).Find(name)
		rig.Must(t, err)
		_, err = e.Pools().FindVolume(t.Context(), name)
		rig.WantKind(t, err, fault.NotFound, "tarn volumes")
	}

	claim("a", "tank", "data")
	claim("b", "tank", "data")
	_, err = e.Pools().FindVolume(t.Context(), "tank/data")
	rig.WantKind(t, err, fault.Invalid, "tank/a, tank/b")
	claim("data", "shop", "other")
	wantFound("tank/data", "tank/data")
}

func TestAnUnknownPoolIsRetriedUnlessItIsRetired(t *testing.T) {
	e := rig.New(t, func(c *controller.Config) { c.RetiredPools = []string{"retired"} })
	ctx := t.Context()
	deletions := func(pool string) []error {
		_, _, listed := e.ListSnapshots(ctx, snapshot.Filter{SnapshotID: pool + "/v@s"}, 0, "")
		return []error{e.Delete(ctx, pool+"/v"), e.DeleteSnapshot(ctx, pool+"/v@s"), e.DeleteGroup(ctx, pool+"/group/g", nil), listed}
	}
	lookups := func(pool string) []error {
		_, got := e.Get(ctx, pool+"/v")
		_, cloned := e.Create(ctx, rig.From(rig.Request("c", "nfs"), rig.OfVolume(pool+"/v")))
		_, _, expanded := e.Expand(ctx, rig.Larger(pool+"/v", rig.GiB, 0))
		return []error{got, cloned, expanded, e.Unpublish(ctx, pool+"/v", rig.NodeA)}
	}
	for _, err := range append(deletions("dropped"), lookups("dropped")...) {
		rig.WantKind(t, err, fault.Unavailable, `pool "dropped"`, "retiredPools")
	}
	for _, pool := range []string{"retired", "Not A Pool"} {
		for _, err := range deletions(pool) {
			rig.Must(t, err)
		}
		for _, err := range lookups(pool) {
			rig.WantKind(t, err, fault.NotFound)
		}
	}
}
