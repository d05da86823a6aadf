package controller_test

import (
	"errors"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/adopt"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// An administrator's clone gets the key of a volume through `zfs promote`, but not the key record.
func TestPromotedCloneKeepsTheKeyOfADeletedVolume(t *testing.T) {
	for _, keepDeleted := range []string{"0", "7d"} {
		e := newEnv(t, withPlugin(t))
		e.create(withKey("v", volume.NFS, "keepDeleted", keepDeleted))
		e.write("v", volume.NFS, "orders")
		must(t, errors.Join(e.Pool.TakeSnapshot(parent+"/v@mine"), e.Pool.MakeClone(parent+"/v@mine", "tank/mine")))
		if keepDeleted != "0" {
			e.deleteAll("v")
		}
		must(t, e.Pool.Promote(t.Context(), "tank/mine"))
		e.deleteAll("v")
		for _, entry := range e.Trash().List(t.Context()).Entries {
			must(t, e.Trash().Discard(t.Context(), entry))
		}
		e.wantDatasets()
		_, err := e.look().NewAdopter(e.devices()).Adopt(t.Context(), adopt.Request{Dataset: "tank/mine", Protocol: volume.NFS})
		must(t, err)
		e.wantData("mine", volume.NFS, "orders")
	}
}

func TestPromotedVolumeAndItsOriginKeepTheirData(t *testing.T) {
	for _, order := range [][2]string{{"v", "c"}, {"c", "v"}} {
		e := newEnv(t, withPlugin(t), func(c *controller.Config) { c.DeleteForeignSnapshots = true })
		e.create(withKey("v", volume.NFS))
		must(t, e.Pool.TakeSnapshot(parent+"/v@backup"))
		e.create(from(request("c", volume.NFS), ofVolume("tank/v")))
		e.write(order[1], volume.NFS, "orders")
		must(t, e.Pool.Promote(t.Context(), parent+"/c"))
		e.deleteAll(order[0])
		e.powerCycle()
		e.publish(to(volume.Volume{ID: "tank/" + order[1]}, nodeA))
		e.wantData(order[1], volume.NFS, "orders")
	}
}

func TestTrashRestoreAfterAPromotion(t *testing.T) {
	e := newEnv(t, withPlugin(t))
	e.create(from(request("c", volume.NFS), ofVolume(e.create(keptFor7d(withKey("v", volume.NFS))).ID)))
	e.deleteAll("v")
	must(t, e.Pool.Promote(t.Context(), parent+"/c"))
	entry := e.trashed("v")
	_, err := e.Trash().Restore(t.Context(), entry)
	wantKind(t, err, fault.Precondition, "zfs promote "+entry.Dataset)
	must(t, e.Pool.Promote(t.Context(), entry.Dataset))
	e.publish(to(e.restore("v").Volume.Volume, nodeA))
}

func TestPromotedRootKeepsItsOwnKeyRecord(t *testing.T) {
	e := newEnv(t, withPlugin(t))
	e.create(from(request("c", volume.NFS), ofVolume(e.create(withKey("v", volume.NFS)).ID)))
	must(t, e.Pool.Promote(t.Context(), parent+"/c"))
	outdated := e.property(parent+"/v", "tarn:key")
	keyedHost{env: e}.want(keyring.Rekey, "tank/c", "rekeyed rekeyed")
	must(t, e.Pool.Put(parent+"/v", "tarn:key", outdated))
	e.deleteAll("v")
	keyedHost{env: e}.wantVerified()
}
