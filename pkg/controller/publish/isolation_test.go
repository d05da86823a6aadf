package publish_test

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestOnlyANewPoolRequiresTheIsolationOfPods(t *testing.T) {
	e := rig.New(t)
	want := func(name, protocol, value string) {
		t.Helper()
		if got := e.MustPublish(rig.To(e.MustCreate(rig.Request(name, protocol)), rig.NodeA))[volume.KeyIsolation]; got != value {
			t.Errorf("%s has the isolation %q, want %q", name, got, value)
		}
	}
	want("first", volume.NFS, volume.IsolationRequired)
	want("disk", volume.ISCSI, "")
	e.Start()
	want("restarted", volume.NFS, volume.IsolationRequired)

	rig.Must(t, e.Pool.Inherit(t.Context(), rig.Parent, volume.PropIsolation)) // as version 0.6.0 has left it
	e.Start()
	want("upgraded", volume.NFS, "")
}
