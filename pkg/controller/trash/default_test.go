package trash_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

const day = 24 * time.Hour

func withDefault(c *controller.Config) { c.KeepDeleted = volume.DefaultKeepDeleted }

// wantKept deletes a volume, and expects it in the trash for a time. Zero expects its destruction.
func wantKept(e *rig.Env, name string, want time.Duration) {
	e.T.Helper()
	rig.Must(e.T, e.Delete(e.T.Context(), "tank/"+name))
	if want == 0 {
		e.WantTrash()
		e.WantDatasets()
	} else if entry := e.Trashed(name); entry.Expires.Sub(entry.Deleted) != want {
		e.T.Errorf("%s stays for %s, want %s", name, entry.Expires.Sub(entry.Deleted), want)
	}
}

func TestTheDefaultCoversAVolumeFromBeforeIt(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		e.MustCreate(rig.Request("a", protocol))
		e.WriteData("a", protocol, "orders")
		withDefault(&e.Config)
		e.Start()
		wantKept(e, "a", 7*day)
		e.Restore("a")
		e.MustPublish(rig.To(e.MustCreate(rig.Request("a", protocol)), rig.NodeA))
		e.WantData("a", protocol, "orders")
	})
}

func TestAClassOverridesTheDefault(t *testing.T) {
	for value, want := range map[string]time.Duration{"0": 0, "no": 0, "1h": time.Hour, "30d": 30 * day} {
		e := rig.New(t, withDefault)
		e.MustCreate(rig.With(rig.Request("a", volume.NFS), "keepDeleted", value))
		e.Start()
		wantKept(e, "a", want)
	}
}

func TestAPodsOwnVolumeSkipsTheTrash(t *testing.T) {
	e := rig.New(t, withDefault)
	e.MustCreate(rig.With(rig.Request("a", volume.NFS), volume.ContextEphemeral, "true"))
	wantKept(e, "a", 0)
}

// Version 0.6.0 has not stored a zero, and its call can be repeated after the upgrade.
func TestARetryMatchesARequestWithoutItsZero(t *testing.T) {
	e := rig.New(t, withDefault)
	e.MustCreate(rig.Request("a", volume.NFS))
	e.MustCreate(rig.With(rig.Request("a", volume.NFS), "keepDeleted", "0"))
}

func protect(e *rig.Env, parameters map[string]string) (row report.Protection, err error) {
	req := provision.ProtectRequest{Volumes: []string{"tank/a"}, Parameters: parameters}
	err = e.Provisioner().Protect(e.T.Context(), req, func(p report.Protection) { row = p })
	return row, err
}

func TestProtectSetsTheTimeInTheTrash(t *testing.T) {
	for value, want := range map[string]time.Duration{"0": 0, "30d": 30 * day} {
		e := rig.New(t, withDefault)
		request := rig.Request("a", volume.NFS)
		e.MustCreate(request)
		before := storedRequest(e)
		for _, step := range []struct {
			change map[string]string
			want   string
		}{{nil, "7d"}, {map[string]string{"keepDeleted": value}, value}, {nil, value}} {
			if row, err := protect(e, step.change); err != nil || row.KeepDeleted != step.want {
				t.Errorf("%v gives %q, %v; want %q", step.change, row.KeepDeleted, err, step.want)
			}
		}
		if after := storedRequest(e); len(after.Parameters) != len(before.Parameters)+1 || len(after.Capabilities) == 0 {
			t.Errorf("the request %v has become %v", before, after)
		}
		e.MustCreate(request)
		wantKept(e, "a", want)
	}
}

func storedRequest(e *rig.Env) (r record.Request) {
	d, err := e.Pool.Get(e.T.Context(), rig.Parent+"/a")
	rig.Must(e.T, err)
	text, _ := d.Own(volume.PropRequest)
	rig.Must(e.T, json.Unmarshal([]byte(text), &r))
	return r
}

func TestRebindKeepsTheTrash(t *testing.T) {
	e := rig.New(t, withDefault)
	e.MustCreate(rig.With(rig.Request("a", volume.NFS), "keepDeleted", "0"))
	if row, err := protect(e, map[string]string{"rebind": "true"}); err != nil || row.KeepDeleted != "7d" {
		t.Errorf("got %+v, %v", row, err)
	}
	_, err := protect(e, map[string]string{"keepDeleted": "0"})
	rig.WantKind(t, err, fault.Invalid, "needs the trash")
	_, err = protect(e, map[string]string{"keepDeleted": "7"})
	rig.WantKind(t, err, fault.Invalid, "with a unit")
	wantKept(e, "a", 7*day)
}

// A backup tool deletes a temporary volume every day, long after a user has deleted a claim by mistake.
func TestVolumesWithOnlyTheDefaultAreEvictedFirst(t *testing.T) {
	e := rig.New(t, withDefault)
	limitParent(e, 1000*rig.MiB)
	e.Fill(rig.Request("live", volume.NFS), 920*rig.MiB)
	e.PutInTrash("claim", 20*rig.MiB)
	e.Fill(rig.Request("temporary", volume.NFS), 20*rig.MiB)
	rig.Must(t, e.Delete(t.Context(), "tank/temporary"))
	e.Start()
	e.WantTrash("claim", "temporary")
	rig.Must(t, e.Pool.Write(rig.Parent+"/live", 35*rig.MiB))
	e.WantTrash("claim")
}
