package controller_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// receive copies a volume like `zfs send -p` and `zfs receive`. It omits the publications,
// which only count as local properties.
func (e *env) receive(from, to string) {
	e.t.Helper()
	must(e.t, e.Pool.TakeSnapshot(parent+"/"+from+"@"+to))
	must(e.t, e.Pool.MakeClone(parent+"/"+from+"@"+to, parent+"/"+to))
	d, err := e.ZFS().Get(e.t.Context(), parent+"/"+from)
	must(e.t, err)
	for _, name := range d.OwnPropertyNames("tarn:") {
		value, _ := d.Own(name)
		must(e.t, e.Pool.Put(parent+"/"+to, name, value))
	}
	must(e.t, e.Pool.Receive(parent+"/"+to))
}

// A copy of a published volume has the same uuid. No operation on the copy removes the
// original's export, even after a restart.
func TestDuplicateKeepsTheOriginalExported(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		e.publish(to(e.create(request("v", protocol)), nodeA))
		e.receive("v", "a-copy")
		e.receive("v", "z-copy")
		for range 2 {
			must(t, e.Reconcile(t.Context()))
			e.wantOpened(open(protocol, nodeA))
			_, err := e.Publish(t.Context(), to(volume.Volume{ID: "tank/a-copy"}, nodeB))
			wantKind(t, err, fault.Precondition, "tank/a-copy and a published volume", "tarn adopt")
			must(t, e.Unpublish(t.Context(), "tank/a-copy", "")) // the copy has no publication
			e.wantOpened(open(protocol, nodeA))
			one, err := e.Health(t.Context(), "tank/a-copy")
			must(t, err)
			all, _, err := e.ListHealth(t.Context(), 1, "")
			must(t, err)
			if len(one) != 1 || len(all) != 1 || all[0].VolumeID != "tank/a-copy" || !slices.Equal(all[0].Conditions, one) {
				t.Errorf("the copy's health is %v, and in a list %v", one, all)
			}
			e.start()
		}
		must(t, e.Delete(t.Context(), "tank/a-copy"))
		e.wantOpened(open(protocol, nodeA))
		must(t, e.Unpublish(t.Context(), "tank/v", nodeA))
		e.wantOpened()
	})
}

// A copy that is published first also keeps its export. The error does not call the original
// a copy.
func TestACopyThatIsPublishedFirst(t *testing.T) {
	e := newEnv(t)
	v := e.create(request("v", volume.NFS))
	e.receive("v", "copy")
	e.publish(to(volume.Volume{ID: "tank/copy"}, nodeA))
	_, err := e.Publish(t.Context(), to(v, nodeB))
	wantKind(t, err, fault.Precondition, "tank/v and a published volume", "One is a copy of the other")
	must(t, e.Unpublish(t.Context(), v.ID, nodeB))
	e.wantOpened(strings.Replace(open(volume.NFS, nodeA), "v ", "copy ", 1))
}

// A volume that was renamed by hand is not a duplicate of itself.
func TestRenamedVolumeIsNotADuplicate(t *testing.T) {
	e := newEnv(t)
	e.publish(to(e.create(request("v", volume.ISCSI)), nodeA))
	must(t, e.ZFS().Rename(t.Context(), parent+"/v", parent+"/w"))
	must(t, e.ZFS().Inherit(t.Context(), parent+"/w", "tarn:node.worker-a"))
	e.publish(to(volume.Volume{ID: "tank/w"}, nodeB))
	e.wantOpened(open(volume.ISCSI, nodeB))
}
