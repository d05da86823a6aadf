package publish_test

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// Unpublish and Delete remove an export that has no publication, as after a rollback of the
// pool.
func TestStrayExportIsClosedByCalls(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		stray := func() {
			e.MustPublish(rig.To(e.MustCreate(rig.Request("v", protocol)), rig.NodeA))
			rig.Must(t, e.ZFS().Inherit(t.Context(), rig.Parent+"/v", "tarn:node.worker-a"))
			e.WantOpened(rig.Opening(protocol, rig.NodeA))
		}
		stray()
		rig.Must(t, e.Unpublish(t.Context(), "tank/v", rig.NodeA))
		e.WantOpened()
		stray()
		rig.Must(t, e.Delete(t.Context(), "tank/v"))
		e.WantOpened()
		e.WantDatasets()
	})
}

// A published volume that was destroyed by hand leaves no export.
func TestExportOfADestroyedVolumeIsRemoved(t *testing.T) {
	e := rig.New(t)
	e.MustPublish(rig.To(e.MustCreate(rig.Request("v", volume.NFS)), rig.NodeA))
	e.WantOpened(rig.Opening(volume.NFS, rig.NodeA))
	rig.Must(t, e.ZFS().UnmountByHand(rig.Parent+"/v"))
	rig.Must(t, e.ZFS().Destroy(t.Context(), rig.Parent+"/v"))
	rig.Must(t, e.Reconcile(t.Context()))
	e.WantOpened()
}
