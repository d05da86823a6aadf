package publish_test

import (
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

func TestUnpublishNeedsNoKey(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.Request("v", protocol))
		for _, node := range []string{rig.NodeA, rig.NodeB} {
			r := rig.To(v, node)
			r.Capability = rig.Mounted(volume.MultiNodeReaderOnly)
			e.MustPublish(r)
		}
		uuid := lockVolume(e, "v", protocol)
		rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
		if got, err := e.Get(t.Context(), v.ID); err != nil || !slices.Equal(got.Nodes, []string{rig.NodeB}) {
			t.Errorf("the volume is published to %v: %v", got.Nodes, err)
		}
		rig.Must(t, e.Pool.Encrypt(rig.Parent+"/v"))
		rig.Must(t, e.Reconcile(t.Context()))
		if st, _, err := e.Exporters(storage.Quiet())[protocol].Status(t.Context(), uuid); err != nil || len(st.Clients) == 0 {
			t.Errorf("the remaining node has no access: %v", err)
		}
		lockVolume(e, "v", protocol)
		rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeB))
		e.WantOpened()
	})
}

func TestUnpublishOfALockedCopyKeepsTheOriginalExported(t *testing.T) {
	e := rig.New(t)
	e.MustPublish(rig.To(e.MustCreate(rig.Request("v", volume.ISCSI)), rig.NodeA))
	e.Receive("v", "copy")
	rig.Must(t, e.Pool.LockKey(rig.Parent+"/copy"))
	rig.Must(t, e.Unpublish(t.Context(), "tank/copy", rig.NodeA))
	e.WantOpened(rig.Opening(volume.ISCSI, rig.NodeA))
}

// lockVolume leaves a volume as a reboot without its key would, and returns its uuid.
func lockVolume(e *rig.Env, name, protocol string) string {
	e.T.Helper()
	d, err := e.ZFS().Get(e.T.Context(), rig.Parent+"/"+name)
	rig.Must(e.T, err)
	uuid, _ := d.Own(volume.PropUUID)
	if protocol == volume.NFS {
		rig.Must(e.T, e.Pool.UnmountByHand(d.Name))
	} else {
		rig.Must(e.T, e.Exporters(storage.Quiet())[protocol].Remove(e.T.Context(), uuid))
	}
	rig.Must(e.T, e.Pool.LockKey(d.Name))
	return uuid
}
