package destroy_test

import (
	"errors"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/adopt"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// An administrator's clone gets the key of a volume through `zfs promote`, but not the key record.
func TestPromotedCloneKeepsTheKeyOfADeletedVolume(t *testing.T) {
	for _, keepDeleted := range []string{"0", "7d"} {
		e := rig.New(t, rig.WithKMS(t))
		e.MustCreate(rig.Encrypted("v", volume.NFS, "keepDeleted", keepDeleted))
		e.WriteData("v", volume.NFS, "orders")
		rig.Must(t, errors.Join(e.Pool.TakeSnapshot(rig.Parent+"/v@mine"), e.Pool.MakeClone(rig.Parent+"/v@mine", "tank/mine")))
		if keepDeleted != "0" {
			e.DeleteAll("v")
		}
		rig.Must(t, e.Pool.Promote(t.Context(), "tank/mine"))
		e.DeleteAll("v")
		for _, entry := range e.Trash().List(t.Context()).Entries {
			rig.Must(t, e.Trash().Discard(t.Context(), entry))
		}
		e.WantDatasets()
		_, err := e.PassiveService().NewAdopter(e.Devices()).Adopt(t.Context(), adopt.Request{Dataset: "tank/mine", Protocol: volume.NFS})
		rig.Must(t, err)
		e.WantData("mine", volume.NFS, "orders")
	}
}

func TestPromotedVolumeAndItsOriginKeepTheirData(t *testing.T) {
	for _, order := range [][2]string{{"v", "c"}, {"c", "v"}} {
		e := rig.New(t, rig.WithKMS(t), func(c *controller.Config) { c.DeleteForeignSnapshots = true })
		e.MustCreate(rig.Encrypted("v", volume.NFS))
		rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/v@backup"))
		e.MustCreate(rig.From(rig.Request("c", volume.NFS), rig.OfVolume("tank/v")))
		e.WriteData(order[1], volume.NFS, "orders")
		rig.Must(t, e.Pool.Promote(t.Context(), rig.Parent+"/c"))
		e.DeleteAll(order[0])
		e.PowerCycle()
		e.MustPublish(rig.To(volume.Volume{ID: "tank/" + order[1]}, rig.NodeA))
		e.WantData(order[1], volume.NFS, "orders")
	}
}

func TestTrashRestoreAfterAPromotion(t *testing.T) {
	e := rig.New(t, rig.WithKMS(t))
	e.MustCreate(rig.From(rig.Request("c", volume.NFS), rig.OfVolume(e.MustCreate(rig.KeptFor7d(rig.Encrypted("v", volume.NFS))).ID)))
	e.DeleteAll("v")
	rig.Must(t, e.Pool.Promote(t.Context(), rig.Parent+"/c"))
	entry := e.Trashed("v")
	_, err := e.Trash().Restore(t.Context(), entry)
	rig.WantKind(t, err, fault.Precondition, "zfs promote "+entry.Dataset)
	rig.Must(t, e.Pool.Promote(t.Context(), entry.Dataset))
	e.MustPublish(rig.To(e.Restore("v").Volume.Volume, rig.NodeA))
}

func TestPromotedRootKeepsItsOwnKeyRecord(t *testing.T) {
	e := rig.New(t, rig.WithKMS(t))
	e.MustCreate(rig.From(rig.Request("c", volume.NFS), rig.OfVolume(e.MustCreate(rig.Encrypted("v", volume.NFS)).ID)))
	rig.Must(t, e.Pool.Promote(t.Context(), rig.Parent+"/c"))
	outdated := e.Property(rig.Parent+"/v", "tarn:key")
	e.WantKeyAction(keyring.Rekey, "tank/c", "rekeyed rekeyed")
	rig.Must(t, e.Pool.Put(rig.Parent+"/v", "tarn:key", outdated))
	e.DeleteAll("v")
	e.WantKeysVerified()
}
