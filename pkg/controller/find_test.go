package controller_test

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/snapshot"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestEveryCommandAcceptsTheSameNames(t *testing.T) {
	e := newEnv(t, withPlugin(t))
	claim := func(name, namespace, claim string) {
		e.create(withKey(name, "nfs", "keepDeleted", "1d", "csi.storage.k8s.io/pv/name", "pv-of-"+name,
			"csi.storage.k8s.io/pvc/namespace", namespace, "csi.storage.k8s.io/pvc/name", claim))
	}
	claim("pvc-1", "tank", "data") // the namespace has the name of the pool
	d, err := e.Pool.Get(t.Context(), parent+"/pvc-1")
	must(t, err)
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
		if got, errs := e.run(keyring.Request{Action: keyring.Verify, Volume: name}); got != "verified" {
			t.Errorf("the key of %s: %s %s", name, got, errs)
		}
	}
	for _, name := range append(names, d.Name) {
		wantFound(name, "tank/pvc-1")
		wantKey(name)
	}
	must(t, e.Delete(t.Context(), "tank/pvc-1"))
	for _, name := range names {
		wantKey(name)
		_, err := e.Trash().List(t.Context()).Find(name)
		must(t, err)
		_, err = e.Pools().FindVolume(t.Context(), name)
		wantKind(t, err, fault.NotFound, "tarn volumes")
	}

	claim("a", "tank", "data")
	claim("b", "tank", "data")
	_, err = e.Pools().FindVolume(t.Context(), "tank/data")
	wantKind(t, err, fault.Invalid, "tank/a, tank/b")
	claim("data", "shop", "other")
	wantFound("tank/data", "tank/data")
}

func TestAnUnknownPoolIsRetriedUnlessItIsRetired(t *testing.T) {
	e := newEnv(t, func(c *controller.Config) { c.RetiredPools = []string{"retired"} })
	ctx := t.Context()
	deletions := func(pool string) []error {
		_, _, listed := e.ListSnapshots(ctx, snapshot.Filter{SnapshotID: pool + "/v@s"}, 0, "")
		return []error{e.Delete(ctx, pool+"/v"), e.DeleteSnapshot(ctx, pool+"/v@s"), e.DeleteGroup(ctx, pool+"/group/g", nil), listed}
	}
	lookups := func(pool string) []error {
		_, got := e.Get(ctx, pool+"/v")
		_, cloned := e.Create(ctx, from(request("c", "nfs"), ofVolume(pool+"/v")))
		_, _, expanded := e.Expand(ctx, larger(pool+"/v", gib, 0))
		return []error{got, cloned, expanded, e.Unpublish(ctx, pool+"/v", nodeA)}
	}
	for _, err := range append(deletions("dropped"), lookups("dropped")...) {
		wantKind(t, err, fault.Unavailable, `pool "dropped"`, "retiredPools")
	}
	for _, pool := range []string{"retired", "Not A Pool"} {
		for _, err := range deletions(pool) {
			must(t, err)
		}
		for _, err := range lookups(pool) {
			wantKind(t, err, fault.NotFound)
		}
	}
}
