package controller_test

import (
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

func TestUnpublishNeedsNoKey(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		v := e.create(request("v", protocol))
		for _, node := range []string{nodeA, nodeB} {
			r := to(v, node)
			r.Capability = mounted(volume.MultiNodeReaderOnly)
			e.publish(r)
		}
		uuid := e.lockVolume("v", protocol)
		must(t, e.Unpublish(t.Context(), v.ID, nodeA))
		if got, err := e.Get(t.Context(), v.ID); err != nil || !slices.Equal(got.Nodes, []string{nodeB}) {
			t.Errorf("the volume is published to %v: %v", got.Nodes, err)
		}
		must(t, e.Pool.Encrypt(parent+"/v"))
		must(t, e.Reconcile(t.Context()))
		if st, _, err := e.Exporters(storage.Quiet())[protocol].Status(t.Context(), uuid); err != nil || len(st.Clients) == 0 {
			t.Errorf("the remaining node has no access: %v", err)
		}
		e.lockVolume("v", protocol)
		must(t, e.Unpublish(t.Context(), v.ID, nodeB))
		e.wantOpened()
	})
}

func TestUnpublishOfALockedCopyKeepsTheOriginalExported(t *testing.T) {
	e := newEnv(t)
	e.publish(to(e.create(request("v", volume.ISCSI)), nodeA))
	e.receive("v", "copy")
	must(t, e.Pool.LockKey(parent+"/copy"))
	must(t, e.Unpublish(t.Context(), "tank/copy", nodeA))
	e.wantOpened(open(volume.ISCSI, nodeA))
}

// lockVolume leaves a volume as a reboot without its key would, and returns its uuid.
func (e *env) lockVolume(name, protocol string) string {
	e.t.Helper()
	d, err := e.ZFS().Get(e.t.Context(), parent+"/"+name)
	must(e.t, err)
	uuid, _ := d.Own(volume.PropUUID)
	if protocol == volume.NFS {
		must(e.t, e.Pool.UnmountByHand(d.Name))
	} else {
		must(e.t, e.Exporters(storage.Quiet())[protocol].Remove(e.t.Context(), uuid))
	}
	must(e.t, e.Pool.LockKey(d.Name))
	return uuid
}
