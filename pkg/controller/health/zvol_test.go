package health_test

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestATargetOnAnotherZvolIsReported(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", volume.ISCSI))
	e.MustCreate(rig.Request("other", volume.ISCSI))
	e.MustPublish(rig.To(v, rig.NodeA))
	e.Host.SwapDisks(rig.Parent+"/v", rig.Parent+"/other")
	e.Start()
	rig.Must(t, e.Reconcile(t.Context()))
	e.WantHealth(v.ID, "I WrongDisk")
	conditions, err := e.Health(t.Context(), v.ID)
	if rig.Must(t, err); !strings.Contains(conditions[0].Message, rig.Parent+"/other") {
		t.Errorf("got %+v", conditions)
	}
	rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
	e.WantHealth(v.ID)
}
