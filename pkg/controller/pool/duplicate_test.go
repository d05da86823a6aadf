package pool_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// A copy of a published volume has the same uuid. No operation on the copy removes the
// original's export, even after a restart.
func TestDuplicateKeepsTheOriginalExported(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		e.MustPublish(rig.To(e.MustCreate(rig.Request("v", protocol)), rig.NodeA))
		e.Receive("v", "a-copy")
		e.Receive("v", "z-copy")
		for range 2 {
			rig.Must(t, e.Reconcile(t.Context()))
			e.WantOpened(rig.Opening(protocol, rig.NodeA))
			_, err := e.Publish(t.Context(), rig.To(volume.Volume{ID: "tank/a-copy"}, rig.NodeB))
			rig.WantKind(t, err, fault.Precondition, "tank/a-copy and a published volume", "tarn adopt")
			rig.Must(t, e.Unpublish(t.Context(), "tank/a-copy", "")) // the copy has no publication
			e.WantOpened(rig.Opening(protocol, rig.NodeA))
			one, err := e.Health(t.Context(), "tank/a-copy")
			rig.Must(t, err)
			all, _, err := e.ListHealth(t.Context(), 1, "")
			rig.Must(t, err)
			if len(one) != 1 || len(all) != 1 || all[0].VolumeID != "tank/a-copy" || !slices.Equal(all[0].Conditions, one) {
				t.Errorf("the copy's health is %v, and in a list %v", one, all)
			}
			e.Start()
		}
		rig.Must(t, e.Delete(t.Context(), "tank/a-copy"))
		e.WantOpened(rig.Opening(protocol, rig.NodeA))
		rig.Must(t, e.Unpublish(t.Context(), "tank/v", rig.NodeA))
		e.WantOpened()
	})
}

// A copy that is published first also keeps its export. The error does not call the original
// a copy.
func TestACopyThatIsPublishedFirst(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", volume.NFS))
	e.Receive("v", "copy")
	e.MustPublish(rig.To(volume.Volume{ID: "tank/copy"}, rig.NodeA))
	_, err := e.Publish(t.Context(), rig.To(v, rig.NodeB))
	rig.WantKind(t, err, fault.Precondition, "tank/v and a published volume", "One is a copy of the other")
	rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeB))
	e.WantOpened(strings.Replace(rig.Opening(volume.NFS, rig.NodeA), "v ", "copy ", 1))
}

// A volume that was renamed by hand is not a duplicate of itself.
func TestRenamedVolumeIsNotADuplicate(t *testing.T) {
	e := rig.New(t)
	e.MustPublish(rig.To(e.MustCreate(rig.Request("v", volume.ISCSI)), rig.NodeA))
	rig.Must(t, e.ZFS().Rename(t.Context(), rig.Parent+"/v", rig.Parent+"/w"))
	rig.Must(t, e.ZFS().Inherit(t.Context(), rig.Parent+"/w", "tarn:node.worker-a"))
	e.MustPublish(rig.To(volume.Volume{ID: "tank/w"}, rig.NodeB))
	e.WantOpened(rig.Opening(volume.ISCSI, rig.NodeB))
}
