package publish_test

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// wantFormat publishes a volume, checks what the node may format, and unpublishes it.
func wantFormat(e *rig.Env, v volume.Volume, node string, want volume.Format) {
	e.T.Helper()
	for range 2 {
		if got := e.MustPublish(rig.To(v, node))[volume.KeyFormat]; got != string(want) {
			e.T.Errorf("%s on %s: format is %q, want %q", v.ID, node, got, want)
		}
	}
	rig.Must(e.T, e.Unpublish(e.T.Context(), v.ID, node))
}

func TestAWrittenDiskMayNotBeFormatted(t *testing.T) {
	for _, older := range []bool{false, true} {
		e := rig.New(t)
		v := e.MustCreate(rig.Request("v", "iscsi"))
		age := func() {
			if older {
				rig.Must(t, e.ZFS().Inherit(t.Context(), rig.Parent+"/v", "tarn:content"))
			}
		}
		age()
		wantFormat(e, v, rig.NodeB, volume.FormatIfBlank)
		wantFormat(e, v, rig.NodeA, volume.FormatIfBlank)
		rig.Must(t, e.Pool.Write(rig.Parent+"/v", 32<<10))
		age()
		wantFormat(e, v, rig.NodeA, volume.FormatResume)
		wantFormat(e, v, rig.NodeB, volume.FormatNever)
		wantFormat(e, v, rig.NodeA, volume.FormatNever)
	}
}

func TestACopyIsFormattedOnlyIfItsSourceWasNeverUsed(t *testing.T) {
	e := rig.New(t)
	for _, name := range []string{"unused", "published", "written"} {
		v, want := e.MustCreate(rig.Request(name, "iscsi")), volume.FormatNever
		switch name {
		case "unused":
			want = volume.FormatIfBlank
		case "published":
			wantFormat(e, v, rig.NodeA, volume.FormatIfBlank)
		case "written":
			rig.Must(t, e.Pool.Write(rig.Parent+"/"+name, 32<<10))
		}
		for _, mode := range []string{"linked", "full"} {
			c := e.MustCreate(rig.With(rig.From(rig.Request(name+mode, "iscsi"), rig.OfVolume(v.ID)), "cloneMode", mode))
			wantFormat(e, c, rig.NodeA, want)
		}
	}
}

func TestOnlyANewDiskWithParametersGetsARoot(t *testing.T) {
	e := rig.New(t)
	for _, c := range []struct {
		request provision.CreateRequest
		want    string
	}{
		{rig.Request("plain", "iscsi"), ""},
		{rig.With(rig.Request("plain", "iscsi"), "mode", "0755"), ""},
		{rig.With(rig.Request("owned", "iscsi"), "uid", "1000"), "1000:0:0755"},
		{rig.With(rig.Request("open", "iscsi"), "mode", "0777"), "0:0:0777"},
		{rig.With(rig.From(rig.Request("copy", "iscsi"), rig.OfVolume("tank/plain")), "mode", "0777"), ""},
	} {
		if got := e.MustPublish(rig.To(e.MustCreate(c.request), rig.NodeA))[volume.KeyRoot]; got != c.want {
			t.Errorf("%s: root is %q, want %q", c.request.Name, got, c.want)
		}
	}
}
