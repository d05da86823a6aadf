package controller_test

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// wantFormat publishes a volume, checks what the node may format, and unpublishes it.
func (e *env) wantFormat(v volume.Volume, node string, want volume.Format) {
	e.t.Helper()
	for range 2 {
		if got := e.publish(to(v, node))[volume.KeyFormat]; got != string(want) {
			e.t.Errorf("%s on %s: format is %q, want %q", v.ID, node, got, want)
		}
	}
	must(e.t, e.Unpublish(e.t.Context(), v.ID, node))
}

func TestAWrittenDiskMayNotBeFormatted(t *testing.T) {
	for _, older := range []bool{false, true} {
		e := newEnv(t)
		v := e.create(request("v", "iscsi"))
		age := func() {
			if older {
				must(t, e.ZFS().Inherit(t.Context(), parent+"/v", "tarn:content"))
			}
		}
		age()
		e.wantFormat(v, nodeB, volume.FormatIfBlank)
		e.wantFormat(v, nodeA, volume.FormatIfBlank)
		must(t, e.Pool.Write(parent+"/v", 32<<10))
		age()
		e.wantFormat(v, nodeA, volume.FormatResume)
		e.wantFormat(v, nodeB, volume.FormatNever)
		e.wantFormat(v, nodeA, volume.FormatNever)
	}
}

func TestACopyIsFormattedOnlyIfItsSourceWasNeverUsed(t *testing.T) {
	e := newEnv(t)
	for _, name := range []string{"unused", "published", "written"} {
		v, want := e.create(request(name, "iscsi")), volume.FormatNever
		switch name {
		case "unused":
			want = volume.FormatIfBlank
		case "published":
			e.wantFormat(v, nodeA, volume.FormatIfBlank)
		case "written":
			must(t, e.Pool.Write(parent+"/"+name, 32<<10))
		}
		for _, mode := range []string{"linked", "full"} {
			c := e.create(with(from(request(name+mode, "iscsi"), ofVolume(v.ID)), "cloneMode", mode))
			e.wantFormat(c, nodeA, want)
		}
	}
}

func TestOnlyANewDiskWithParametersGetsARoot(t *testing.T) {
	e := newEnv(t)
	for _, c := range []struct {
		request provision.CreateRequest
		want    string
	}{
		{request("plain", "iscsi"), ""},
		{with(request("plain", "iscsi"), "mode", "0755"), ""},
		{with(request("owned", "iscsi"), "uid", "1000"), "1000:0:0755"},
		{with(request("open", "iscsi"), "mode", "0777"), "0:0:0777"},
		{with(from(request("copy", "iscsi"), ofVolume("tank/plain")), "mode", "0777"), ""},
	} {
		if got := e.publish(to(e.create(c.request), nodeA))[volume.KeyRoot]; got != c.want {
			t.Errorf("%s: root is %q, want %q", c.request.Name, got, c.want)
		}
	}
}
