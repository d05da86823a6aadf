package controller_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// orphans lists the orphans as "kind name removal", without the parent prefix.
func (e *env) orphans() ([]orphan.Orphan, []string) {
	e.t.Helper()
	list, err := e.look().NewFinder(e.node).List(e.t.Context())
	must(e.t, err)
	var words []string
	for _, o := range list {
		words = append(words, fmt.Sprintf("%s %s %s", o.Kind, strings.TrimPrefix(o.Name, parent+"/"), o.Removal))
	}
	return list, words
}

func (e *env) wantOrphans(want ...string) []orphan.Orphan {
	e.t.Helper()
	list, got := e.orphans()
	if diff := cmp.Diff(want, got); diff != "" {
		e.t.Errorf("the orphans differ (-want +got)\n%s", diff)
	}
	return list
}

func TestNoOrphans(t *testing.T) {
	eachProtocol(t, func(_ *testing.T, e *env, protocol string) {
		v := e.create(request("v", protocol))
		e.publish(to(v, nodeA))
		e.snapshot("s", v.ID)
		e.create(from(request("c", protocol), volume.Source{SnapshotID: "tank/v@s"}))
		e.wantOrphans()
	})
}

const strayUUID = "0123456789abcdef0123456789abcdef"

// Foreign resources are listed but never removed, even on request.
func TestForeignOrphansStay(t *testing.T) {
	e := newEnv(t)
	e.create(request("v", volume.NFS))
	must(t, e.Pool.Make(parent+"/mine"))
	must(t, e.Pool.Bare(parent+"/bare", 1<<20))
	must(t, e.Pool.Make(parent+"/v/below"))
	must(t, e.Pool.TakeSnapshot(parent+"/v@backup-1"))
	must(t, e.Pool.TakeSnapshot(parent+"/v@backup-2"))
	must(t, e.Pool.Make(parent+"/.tombstones/strange"))
	must(t, e.Pool.Make(parent+"/odd name", zfs.Setting{Name: "tarn:name", Value: `"x"`}))
	for _, dir := range []string{"iqn.2003-01.org.example:theirs", e.Naming.Target(strayUUID) + "x"} {
		must(t, e.Configfs.Mkdir("target/iscsi/"+dir))
	}
	for _, dir := range []string{e.Dir(parent + "/v"), e.Dir("elsewhere")} {
		must(t, e.ForeignExport(dir, "192.0.2.99"))
	}
	before, targets, exports := e.Pool.Names(), e.Targets(), e.Exports()
	want := []string{
		"dataset .tombstones/strange foreign", "dataset bare foreign", "dataset mine foreign", "dataset odd name foreign", "dataset v/below foreign",
		"export 192.0.2.99:" + e.Dir(parent+"/v") + " foreign",
		"snapshots v foreign", "target " + "iqn.2003-01.org.example:theirs foreign", "target " + e.Naming.Target(strayUUID) + "x foreign",
	}
	list := e.wantOrphans(want...)
	if len(orphan.Removable(list)) > 0 {
		t.Errorf("to be removed: %+v", orphan.Removable(list))
	}
	must(t, e.Close())
	for i := range list {
		list[i].Removal = orphan.RemovalYes // as if another listing had said so
	}
	removed, err := e.look().NewFinder(e.node).Remove(t.Context(), list)
	must(t, err)
	if len(removed) > 0 || !slices.Equal(before, e.Pool.Names()) || !slices.Equal(targets, e.Targets()) || !slices.Equal(exports, e.Exports()) {
		t.Errorf("removed %+v", removed)
	}
}

// Exports of missing volumes can be removed while the daemon runs. Other exports are kept.
func TestStrayExportsAreRemoved(t *testing.T) {
	e := newEnv(t)
	nfs, block := e.create(request("n", volume.NFS)), e.create(request("b", volume.ISCSI))
	gone := e.create(request("gone", volume.ISCSI))
	for _, v := range []volume.Volume{nfs, block, gone} {
		e.publish(to(v, nodeA))
	}
	d, err := e.Pool.Get(t.Context(), parent+"/gone")
	must(t, err)
	uuid, _ := d.Own("tarn:uuid")
	// The zvol loses its volume properties, but the backstore still holds it.
	for _, p := range []string{"tarn:name", "tarn:uuid"} {
		must(t, e.Pool.Inherit(t.Context(), parent+"/gone", p))
	}
	must(t, e.StrayExport(e.ExportFiles()[0], strayUUID))
	list := e.wantOrphans("dataset gone foreign", "export "+strayUUID+" yes", "target "+e.Naming.Target(uuid)+" yes")
	removed, err := e.look().NewFinder(e.node).Remove(t.Context(), orphan.Removable(list))
	must(t, err)
	if len(removed) != 2 {
		t.Errorf("removed %+v", removed)
	}
	e.wantOrphans("dataset gone foreign")
	if len(e.ExportFiles()) != 1 || e.claimed("gone") || !e.claimed("b") {
		t.Errorf("export files %q", e.ExportFiles())
	}
}

// claimed reports whether a target has a zvol.
func (e *env) claimed(name string) bool {
	return slices.ContainsFunc(e.Targets(), func(line string) bool {
		return strings.Contains(line, "UDEV PATH: /dev/zvol/"+parent+"/"+name+"  ")
	})
}

// An export is orphaned only if every pool was read and no zpool has its volume. A command
// with an incomplete pool list removes nothing.
func TestNoExportIsStrayThatMayHaveAVolume(t *testing.T) {
	e := newEnv(t)
	must(t, e.Pool.Make("tank/other"))
	other := e.cfg.Pools[0]
	other.Name, other.Parent = "other", "tank/other"
	e.cfg.Pools = append(e.cfg.Pools, other)
	e.start()
	e.publish(to(e.create(request("v", volume.NFS)), nodeA))
	e.publish(to(e.create(with(request("w", volume.ISCSI), "pool", "other")), nodeA))
	e.wantOrphans()
	all := e.cfg.Pools
	e.cfg.Pools = all[:1]
	if _, got := e.orphans(); len(got) != 1 || !strings.HasSuffix(got[0], " foreign") {
		t.Errorf("with one of the pools: %q", got)
	}
	e.cfg.Pools = append([]pool.Config{}, all...)
	e.cfg.Pools[1].Parent = "tank/nowhere"
	list, err := e.look().NewFinder(e.node).List(t.Context())
	wantKind(t, err, fault.Unavailable, "tank/nowhere")
	if len(list) > 0 {
		t.Errorf("with a pool that cannot be read: %+v", list)
	}
}

// A tombstone is listed with its dependents. Once unused, it is destroyed by the daemon, or
// by the command if no daemon runs.
func TestTombstonesAreExplained(t *testing.T) {
	e := newEnv(t)
	for _, name := range []string{"a", "b", "c"} {
		v := e.create(request(name, volume.ISCSI))
		must(t, e.Pool.Write(parent+"/"+name, 3<<20))
		if name != "b" {
			e.snapshot("s-"+name, v.ID)
		}
		if name != "a" {
			must(t, e.Pool.TakeSnapshot(parent+"/"+name+"@backup"))
		}
		must(t, e.Delete(t.Context(), v.ID))
	}
	list, _ := e.orphans()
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
	must(t, e.Pool.Destroy(t.Context(), list[3].Name+"@backup"))
	free, words := e.orphans()
	if words[2] != "tombstone "+strings.TrimPrefix(list[3].Name, parent+"/")+" stopped" {
		t.Fatalf("%q", words)
	}
	// While a daemon runs, only the daemon may destroy the tombstone.
	removed, err := e.look().NewFinder(e.node).Remove(t.Context(), orphan.Removable(free))
	wantKind(t, err, fault.Unavailable, "another process serves", "stop the daemon")
	if len(removed) > 0 {
		t.Errorf("removed %+v", removed)
	}
	must(t, e.Close())
	other := e.look()
	removed, err = other.NewFinder(e.node).Remove(t.Context(), orphan.Removable(free))
	must(t, err)
	must(t, other.Close())
	if len(removed) != 1 || slices.Contains(e.Pool.Names(), list[3].Name) || !slices.Contains(e.Pool.Names(), list[2].Name) {
		t.Errorf("removed %+v", removed)
	}
}

// Unfinished copies and probe datasets are removed only while no daemon runs.
func TestUnfinishedWorkIsRemoved(t *testing.T) {
	e := newEnv(t)
	v := e.create(request("v", volume.ISCSI))
	s := e.snapshot("s", v.ID)
	marks := []zfs.Setting{{Name: "tarn:name", Value: `"w"`}}
	must(t, e.Pool.MakePartial(parent+"/v@s", zfs.Spec{Name: parent + "/.incoming/w", VolumeBytes: gib, Thin: true, Properties: marks}))
	must(t, e.Pool.Bare(parent+"/.untouched.x", 1<<20))
	list := e.wantOrphans("copy .incoming/.copy.w stopped", "dataset .untouched.x stopped")
	must(t, e.Close())
	other := e.look()
	removed, err := other.NewFinder(e.node).Remove(t.Context(), orphan.Removable(list))
	must(t, err)
	must(t, other.Close())
	if len(removed) != 2 {
		t.Errorf("removed %+v", removed)
	}
	e.start()
	e.wantOrphans()
	_, err = e.GetSnapshot(t.Context(), s.ID)
	must(t, err)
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
	e := newEnv(t)
	e.create(request("v", volume.NFS))
	pod := with(request("e", volume.NFS), class.ParamEphemeral, "true")
	e.create(with(with(pod, class.ParamPodName, "web-0"), class.ParamPodNamespace, "shop"))
	e.wantOrphans()
	e.node = fakeNodeState{}
	e.wantOrphans() // no node keeps records here
	is := map[string]bool{"tank/e": true}
	for _, looks := range [][]map[string]bool{{is, is}, {is, nil}, {nil, is}} {
		e.node = fakeNodeState{pods: &looks}
		e.wantOrphans()
	}
	e.node = fakeNodeState{pods: &[]map[string]bool{nil, nil}}
	list := e.wantOrphans("ephemeral e kept")
	if len(list) != 1 || !strings.Contains(list[0].Why, "pod shop/web-0") || !strings.Contains(list[0].Why, "zfs destroy "+parent+"/e") {
		t.Errorf("%+v", list)
	}
}

// A node's leftovers of missing volumes are listed, but only the node service removes them.
func TestNodeLeftoversAreListed(t *testing.T) {
	e := newEnv(t)
	v := e.create(request("v", volume.ISCSI))
	d, err := e.Pool.Get(t.Context(), parent+"/v")
	must(t, err)
	uuid, _ := d.Own("tarn:uuid")
	e.node = fakeNodeState{
		sessions: map[string]string{"iqn.live": uuid, "iqn.gone": strayUUID},
		staged:   map[string]string{"/staging/live": v.ID, "/staging/gone": "tank/gone", "/staging/other": "elsewhere/gone"},
	}
	list := e.wantOrphans("session iqn.gone kept", "stage /staging/gone kept")
	if len(orphan.Removable(list)) > 0 {
		t.Errorf("to be removed: %+v", list)
	}
}
