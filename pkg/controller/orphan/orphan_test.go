package orphan_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestNoOrphans(t *testing.T) {
	rig.EachProtocol(t, func(_ *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.Request("v", protocol))
		e.MustPublish(rig.To(v, rig.NodeA))
		e.MustSnapshot("s", v.ID)
		e.MustCreate(rig.From(rig.Request("c", protocol), volume.Source{SnapshotID: "tank/v@s"}))
		e.WantOrphans()
	})
}

// Foreign resources are listed but never removed, even on request.
func TestForeignOrphansStay(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("v", volume.NFS))
	rig.Must(t, e.Pool.Make(rig.Parent+"/mine"))
	rig.Must(t, e.Pool.Bare(rig.Parent+"/bare", 1<<20))
	rig.Must(t, e.Pool.Make(rig.Parent+"/v/below"))
	rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/v@backup-1"))
	rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/v@backup-2"))
	rig.Must(t, e.Pool.Make(rig.Parent+"/.tombstones/strange"))
	rig.Must(t, e.Pool.Make(rig.Parent+"/odd name", zfs.Setting{Name: "tarn:name", Value: `"x"`}))
	for _, dir := range []string{"iqn.2003-01.org.example:theirs", e.Naming.Target(rig.StrayUUID) + "x"} {
		rig.Must(t, e.Configfs.Mkdir("target/iscsi/"+dir))
	}
	for _, dir := range []string{e.Dir(rig.Parent + "/v"), e.Dir("elsewhere")} {
		rig.Must(t, e.ForeignExport(dir, "192.0.2.99"))
	}
	before, targets, exports := e.Pool.Names(), e.Targets(), e.Exports()
	want := []string{
		"dataset .tombstones/strange foreign", "dataset bare foreign", "dataset mine foreign", "dataset odd name foreign", "dataset v/below foreign",
		"export 192.0.2.99:" + e.Dir(rig.Parent+"/v") + " foreign",
		"snapshots v foreign", "target " + "iqn.2003-01.org.example:theirs foreign", "target " + e.Naming.Target(rig.StrayUUID) + "x foreign",
	}
	list := e.WantOrphans(want...)
	if len(orphan.Removable(list)) > 0 {
		t.Errorf("to be removed: %+v", orphan.Removable(list))
	}
	rig.Must(t, e.Close())
	for i := range list {
		list[i].Removal = orphan.RemovalYes // as if another listing had said so
	}
	removed, err := e.PassiveService().NewFinder(e.Node).Remove(t.Context(), list)
	rig.Must(t, err)
	if len(removed) > 0 || !slices.Equal(before, e.Pool.Names()) || !slices.Equal(targets, e.Targets()) || !slices.Equal(exports, e.Exports()) {
		t.Errorf("removed %+v", removed)
	}
}

// Exports of missing volumes can be removed while the daemon runs. Other exports are kept.
func TestStrayExportsAreRemoved(t *testing.T) {
	e := rig.New(t)
	nfs, block := e.MustCreate(rig.Request("n", volume.NFS)), e.MustCreate(rig.Request("b", volume.ISCSI))
	gone := e.MustCreate(rig.Request("gone", volume.ISCSI))
	for _, v := range []volume.Volume{nfs, block, gone} {
		e.MustPublish(rig.To(v, rig.NodeA))
	}
	d, err := e.Pool.Get(t.Context(), rig.Parent+"/gone")
	rig.Must(t, err)
	uuid, _ := d.Own("tarn:uuid")
	// The zvol loses its volume properties, but the backstore still holds it.
	for _, p := range []string{"tarn:name", "tarn:uuid"} {
		rig.Must(t, e.Pool.Inherit(t.Context(), rig.Parent+"/gone", p))
	}
	rig.Must(t, e.StrayExport(e.ExportFiles()[0], rig.StrayUUID))
	list := e.WantOrphans("dataset gone foreign", "export "+rig.StrayUUID+" yes", "target "+e.Naming.Target(uuid)+" yes")
	removed, err := e.PassiveService().NewFinder(e.Node).Remove(t.Context(), orphan.Removable(list))
	rig.Must(t, err)
	if len(removed) != 2 {
		t.Errorf("removed %+v", removed)
	}
	e.WantOrphans("dataset gone foreign")
	if len(e.ExportFiles()) != 1 || isClaimed(e, "gone") || !isClaimed(e, "b") {
		t.Errorf("export files %q", e.ExportFiles())
	}
}

// isClaimed reports whether a target has a zvol.
func isClaimed(e *rig.Env, name string) bool {
	return slices.ContainsFunc(e.Targets(), func(line string) bool {
		return strings.Contains(line, "UDEV PATH: /dev/zvol/"+rig.Parent+"/"+name+"  ")
	})
}

// An export is orphaned only if every pool was read and no zpool has its volume. A command
// with an incomplete pool list removes nothing.
func TestNoExportIsStrayThatMayHaveAVolume(t *testing.T) {
	e := rig.New(t)
	rig.Must(t, e.Pool.Make("tank/other"))
	other := e.Config.Pools[0]
	other.Name, other.Parent = "other", "tank/other"
	e.Config.Pools = append(e.Config.Pools, other)
	e.Start()
	e.MustPublish(rig.To(e.MustCreate(rig.Request("v", volume.NFS)), rig.NodeA))
	e.MustPublish(rig.To(e.MustCreate(rig.With(rig.Request("w", volume.ISCSI), "pool", "other")), rig.NodeA))
	e.WantOrphans()
	all := e.Config.Pools
	e.Config.Pools = all[:1]
	if _, got := e.Orphans(); len(got) != 1 || !strings.HasSuffix(got[0], " foreign") {
		t.Errorf("with one of the pools: %q", got)
	}
	e.Config.Pools = append([]pool.Config{}, all...)
	e.Config.Pools[1].Parent = "tank/nowhere"
	list, err := e.PassiveService().NewFinder(e.Node).List(t.Context())
	rig.WantKind(t, err, fault.Unavailable, "tank/nowhere")
	if len(list) > 0 {
		t.Errorf("with a pool that cannot be read: %+v", list)
	}
}

// A tombstone is listed with its dependents. Once unused, it is destroyed by the daemon, or
// by the command if no daemon runs.
func TestTombstonesAreExplained(t *testing.T) {
	e := rig.New(t)
	for _, name := range []string{"a", "b", "c"} {
		v := e.MustCreate(rig.Request(name, volume.ISCSI))
		rig.Must(t, e.Pool.Write(rig.Parent+"/"+name, 3<<20))
		if name != "b" {
			e.MustSnapshot("s-"+name, v.ID)
		}
		if name != "a" {
			rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/"+name+"@backup"))
		}
		rig.Must(t, e.Delete(t.Context(), v.ID))
	}
	list, _ := e.Orphans()
	want := []struct{ kind, why string }{
		{orphan.KindSnapshots, "made by another tool: backup"}, {orphan.KindSnapshots, "made by another tool: backup"},
		{orphan.KindTombstone, "kept for snapshot s-a"}, {orphan.KindTombstone, "still has snapshots from other tools"}, {orphan.KindTombstone, "kept for snapshot s-c"},
	}
	if len(list) != len(want) {
		t.Fatalf("%+v", list)
	}
	for i, w := range want {
		o := list[i]
		if o.Kind != w.kind || !strings.Contains(o.Why, w.why) || o.Removal == orphan.RemovalYes || o.Kind == orphan.KindTombstone && o.Bytes < 3<<20 {
			t.Errorf("%+v, want %s: %s", o, w.kind, w.why)
		}
	}
	// The daemon crashes before it destroys the unused tombstone.
	rig.Must(t, e.Pool.Destroy(t.Context(), list[3].Name+"@backup"))
	free, words := e.Orphans()
	if words[2] != "tombstone "+strings.TrimPrefix(list[3].Name, rig.Parent+"/")+" stopped" {
		t.Fatalf("%q", words)
	}
	// While a daemon runs, only the daemon may destroy the tombstone.
	removed, err := e.PassiveService().NewFinder(e.Node).Remove(t.Context(), orphan.Removable(free))
	rig.WantKind(t, err, fault.Unavailable, "another process serves", "stop the daemon")
	if len(removed) > 0 {
		t.Errorf("removed %+v", removed)
	}
	rig.Must(t, e.Close())
	other := e.PassiveService()
	removed, err = other.NewFinder(e.Node).Remove(t.Context(), orphan.Removable(free))
	rig.Must(t, err)
	rig.Must(t, other.Close())
	if len(removed) != 1 || slices.Contains(e.Pool.Names(), list[3].Name) || !slices.Contains(e.Pool.Names(), list[2].Name) {
		t.Errorf("removed %+v", removed)
	}
}

// Unfinished copies and probe datasets are removed only while no daemon runs.
func TestUnfinishedWorkIsRemoved(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", volume.ISCSI))
	s := e.MustSnapshot("s", v.ID)
	marks := []zfs.Setting{{Name: "tarn:name", Value: `"w"`}}
	rig.Must(t, e.Pool.MakePartial(rig.Parent+"/v@s", zfs.Spec{Name: rig.Parent + "/.incoming/w", VolumeBytes: rig.GiB, Thin: true, Properties: marks}))
	rig.Must(t, e.Pool.Bare(rig.Parent+"/.untouched.x", 1<<20))
	list := e.WantOrphans("copy .incoming/.copy.w stopped", "dataset .untouched.x stopped")
	rig.Must(t, e.Close())
	other := e.PassiveService()
	removed, err := other.NewFinder(e.Node).Remove(t.Context(), orphan.Removable(list))
	rig.Must(t, err)
	rig.Must(t, other.Close())
	if len(removed) != 2 {
		t.Errorf("removed %+v", removed)
	}
	e.Start()
	e.WantOrphans()
	_, err = e.GetSnapshot(t.Context(), s.ID)
	rig.Must(t, err)
}

// fakeNodeState is a fake orphan.NodeState.
type fakeNodeState struct {
	sessions, staged map[string]string
	// pods holds the results of successive calls of Pods.
	pods *[]map[string]bool
}

func (l fakeNodeState) Sessions(context.Context) (map[string]string, error) { return l.sessions, nil }
func (l fakeNodeState) Staged(context.Context) (map[string]string, error)   { return l.staged, nil }

func (l fakeNodeState) Pods(context.Context) (map[string]bool, bool, error) {
	if l.pods == nil {
		return nil, false, nil
	}
	now := (*l.pods)[0]
	*l.pods = (*l.pods)[1:]
	return now, true, nil
}

// An ephemeral volume is an orphan if the host's node keeps records but has no record of it.
func TestOrphanedEphemeralVolumes(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("v", volume.NFS))
	pod := rig.With(rig.Request("e", volume.NFS), class.ParamEphemeral, "true")
	e.MustCreate(rig.With(rig.With(pod, class.ParamPodName, "web-0"), class.ParamPodNamespace, "shop"))
	e.WantOrphans()
	e.Node = fakeNodeState{}
	e.WantOrphans() // no node keeps records here
	is := map[string]bool{"tank/e": true}
	for _, looks := range [][]map[string]bool{{is, is}, {is, nil}, {nil, is}} {
		e.Node = fakeNodeState{pods: &looks}
		e.WantOrphans()
	}
	e.Node = fakeNodeState{pods: &[]map[string]bool{nil, nil}}
	list := e.WantOrphans("ephemeral e kept")
	if len(list) != 1 || !strings.Contains(list[0].Why, "pod shop/web-0") || !strings.Contains(list[0].Why, "zfs destroy "+rig.Parent+"/e") {
		t.Errorf("%+v", list)
	}
}

// A node's leftovers of missing volumes are listed, but only the node service removes them.
func TestNodeLeftoversAreListed(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", volume.ISCSI))
	d, err := e.Pool.Get(t.Context(), rig.Parent+"/v")
	rig.Must(t, err)
	uuid, _ := d.Own("tarn:uuid")
	e.Node = fakeNodeState{
		sessions: map[string]string{"iqn.live": uuid, "iqn.gone": rig.StrayUUID},
		staged:   map[string]string{"/staging/live": v.ID, "/staging/gone": "tank/gone", "/staging/other": "elsewhere/gone"},
	}
	list := e.WantOrphans("session iqn.gone kept", "stage /staging/gone kept")
	if len(orphan.Removable(list)) > 0 {
		t.Errorf("to be removed: %+v", list)
	}
}
