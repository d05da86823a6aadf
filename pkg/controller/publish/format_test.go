package publish_test

import (
	"errors"
	"path"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/record"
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
		wantFormat(e, v, rig.NodeA, volume.FormatNever)
		wantFormat(e, v, rig.NodeB, volume.FormatNever)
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

func TestOnlyTheFirstPublicationOfANewDiskIsZeroed(t *testing.T) {
	e := rig.New(t)
	publishOnce := func(r publish.Request) {
		e.MustPublish(r)
		rig.Must(t, e.Unpublish(t.Context(), r.VolumeID, r.NodeID))
	}
	dataset := func(r *publish.Request) string { return rig.Parent + "/" + path.Base(r.VolumeID) }
	raw := func(r publish.Request) publish.Request {
		r.Capability.Type, r.Capability.FSType = volume.Block, ""
		return r
	}
	copied := func(mode string) func(*publish.Request) {
		return func(r *publish.Request) {
			r.VolumeID = e.MustCreate(rig.With(rig.From(rig.Request("copy-"+mode, "iscsi"), rig.OfVolume(r.VolumeID)), "cloneMode", mode)).ID
		}
	}
	for name, before := range map[string]func(*publish.Request){
		"new":       func(*publish.Request) {},
		"published": func(r *publish.Request) { publishOnce(*r) },
		"once-raw":  func(r *publish.Request) { publishOnce(raw(*r)) },
		"raw":       func(r *publish.Request) { *r = raw(*r) },
		"read-only": func(r *publish.Request) { r.ReadOnly = true },
		"linked":    copied("linked"),
		"full":      copied("full"),
		"written":   func(r *publish.Request) { rig.Must(t, e.Pool.Write(dataset(r), 256<<10)) },
		"in-use": func(r *publish.Request) {
			e.MustPublish(*r)
			rig.Must(t, e.Pool.Write(dataset(r), 32<<10))
		},
		"adopted": func(r *publish.Request) { rig.Must(t, e.ZFS().Inherit(t.Context(), dataset(r), volume.PropContent)) },
		"restored": func(r *publish.Request) {
			mark, err := record.Restored{Backup: "5f70bf18"}.Setting()
			rig.Must(t, errors.Join(err, e.ZFS().Set(t.Context(), dataset(r), mark)))
		},
	} {
		r := rig.To(e.MustCreate(rig.Request(name, "iscsi")), rig.NodeA)
		before(&r)
		for range 2 {
			if got := e.MustPublish(r); (got[volume.KeyZeroed] == "true") != (name == "new") {
				t.Errorf("%s: the publish context is %v", name, got)
			}
		}
	}
}
