package publish_test

import (
	"errors"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestARemovedNodeLosesItsVolumes(t *testing.T) {
	e, ctx := rig.New(t), t.Context()
	e.MustPublish(rig.To(e.MustCreate(rig.Request("other", "nfs")), rig.NodeB))
	others := e.Opened()
	files, disk := e.MustCreate(rig.Request("files", "nfs")), e.MustCreate(rig.Request("disk", "iscsi"))
	e.MustPublish(rig.To(files, rig.NodeA))
	e.MustPublish(rig.To(disk, rig.NodeA))

	e.Publisher().Exclude(func(node string) bool { return node == "worker-a" })
	rig.Must(t, e.Publisher().UnpublishRemoved(ctx))
	if _, err := e.Publish(ctx, rig.To(files, rig.NodeA)); !errors.Is(err, fault.NotFound) {
		t.Errorf("a new publication: %v", err)
	}
	e.WantOpened(others...)
	e.MustPublish(rig.To(disk, rig.NodeB))
}

// A pool can arrive with publications from before the removal, as after a promotion.
func TestTheExportsOfARemovedNodeAreNotRestored(t *testing.T) {
	e := rig.New(t)
	for _, protocol := range volume.DefaultProtocols() {
		e.MustPublish(rig.To(e.MustCreate(rig.Request(protocol, protocol)), rig.NodeA))
	}
	e.Publisher().Exclude(func(string) bool { return true })
	rig.Must(t, e.Reconcile(t.Context()))
	e.WantOpened()
}

func TestARemovalIsNotConfirmedBeforeThePoolIsRead(t *testing.T) {
	m := rig.NewMovableHost(t)
	for _, importID := range []string{"first", "", "second"} {
		m.CurrentImport.Store(importID)
		if err := m.Publisher().CheckPublicationsKnown(); (err != nil) != (importID == "second") {
			t.Errorf("import %q: %v", importID, err)
		}
	}
	rig.Must(t, errors.Join(m.Reconcile(t.Context()), m.Publisher().CheckPublicationsKnown()))
}
