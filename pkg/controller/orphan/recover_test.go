package orphan_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// The orchestrator's metadata can be recovered from the pool while a daemon serves it.
func TestRecoverableVolumeMatchesCreate(t *testing.T) {
	e := rig.New(t)
	nfs := rig.With(rig.With(rig.OwnedBy("data", "shop", "pvc-1"), "mountOptions", "noatime"), "zfs.compression", "lz4")
	nfs.Capabilities = []volume.Capability{rig.Mounted(volume.MultiNodeMultiWriter), rig.Mounted(volume.SingleNodeWriter)}
	disk := rig.Request("odd Name", volume.ISCSI)
	disk.Capabilities = []volume.Capability{{Type: volume.Mount, Mode: volume.SingleNodeWriter, FSType: "xfs", MountFlags: []string{"sentinel"}}}
	made := []volume.Volume{e.MustCreate(nfs), e.MustCreate(disk)}
	s := e.MustSnapshot("s", made[0].ID)
	restored := rig.With(rig.Request("w", volume.NFS), "cloneMode", "linked")
	restored.Source = volume.Source{SnapshotID: s.ID}
	made = append(made, e.MustCreate(restored))
	e.MustPublish(publish.Request{VolumeID: made[0].ID, NodeID: rig.NodeA, Capability: rig.Mounted(volume.MultiNodeMultiWriter)})
	commands := 0
	e.Pool.Observe(func(fakezfs.Call) { commands++ })
	list, left, err := e.PassiveService().NewFinder(e.Node).ListRecoverable(t.Context())
	rig.Must(t, err)
	if len(left) > 0 || commands != 3 || len(list) != 3 {
		t.Fatalf("%d commands, %+v, left out %+v", commands, list, left)
	}
	made[0].Nodes = []string{rig.NodeA}
	slices.SortFunc(made, func(a, b volume.Volume) int { return strings.Compare(a.ID, b.ID) })
	for i, v := range list {
		if diff := cmp.Diff(made[i], v.Volume); diff != "" {
			t.Errorf("it differs (-created +listed)\n%s", diff)
		}
		if own := e.OwnProperties(strings.TrimPrefix(v.ID, "tank/"), "tarn:uuid"); v.UUID != own["tarn:uuid"] {
			t.Errorf("%s has uuid %s", v.ID, v.UUID)
		}
	}
	at := func(id string) record.Recoverable {
		return list[slices.IndexFunc(list, func(v record.Recoverable) bool { return v.ID == id })]
	}
	if v := at("tank/v"); v.Protocol != volume.NFS || v.Owner.String() != "shop/data" || v.Owner.Volume != "pvc-1" || len(v.Capabilities) != 2 {
		t.Errorf("%+v", v)
	}
	want := []volume.Capability{{Type: volume.Mount, Mode: volume.SingleNodeWriter, FSType: "xfs"}}
	if v := list[0]; v.Name != "odd Name" || !cmp.Equal(v.Capabilities, want) {
		t.Errorf("%+v", v)
	}
	objects, warnings := kube.PersistentVolumes(rig.Driver, list, kube.Classes{volume.NFS: "tarn-nfs"})
	var out bytes.Buffer
	rig.Must(t, kube.WriteManifests(&out, objects))
	for _, part := range []string{"name: pvc-1\n", "name: tarn-" + list[0].UUID + "\n", "volumeHandle: tank/w\n", "fsType: xfs\n", "mountOptions: noatime\n", "storage: 1Gi\n"} {
		if !strings.Contains(out.String(), part) {
			t.Errorf("%q is not in\n%s", part, out.String())
		}
	}
	if len(warnings) > 0 || strings.Contains(out.String(), "sentinel") {
		t.Errorf("warnings %q, output\n%s", warnings, out.String())
	}
}

// Deleted, unfinished and damaged volumes are reported as skipped. Foreign datasets are not
// reported.
func TestListRecoverableSkipsNonVolumes(t *testing.T) {
	e := rig.New(t)
	gone := e.MustCreate(rig.Request("gone", volume.NFS))
	e.MustSnapshot("s", gone.ID)
	rig.Must(t, e.Delete(t.Context(), gone.ID))
	source := e.MustCreate(rig.Request("source", volume.ISCSI))
	e.MustSnapshot("s2", source.ID)
	rig.Must(t, e.Pool.MakePartial(rig.Parent+"/source@s2", zfs.Spec{Name: rig.Parent + "/.incoming/w", VolumeBytes: rig.GiB, Thin: true,
		Properties: []zfs.Setting{{Name: "tarn:name", Value: `"w"`}}}))
	for name, set := range map[string][2]string{
		"b1": {"tarn:request", "{"},
		"b2": {"tarn:request", `{"parameters":{"protocol":"nfs"},"capabilities":["mount/SOMETIMES"]}`},
		"b3": {"tarn:request", `{"parameters":{"protocol":"nfs"}}`},
		"b4": {"tarn:name", "no JSON"},
		"b5": {"refquota", "0"},
		"b6": {"tarn:uuid", "x"},
	} {
		e.MustCreate(rig.Request(name, volume.NFS))
		rig.Must(t, e.Pool.Put(rig.Parent+"/"+name, set[0], set[1]))
	}
	rig.Must(t, e.Pool.Make(rig.Parent+"/somebodys"))
	before := e.Pool.Names()
	list, left, err := e.PassiveService().NewFinder(e.Node).ListRecoverable(t.Context())
	rig.Must(t, err)
	if len(list) != 1 || list[0].ID != source.ID {
		t.Errorf("%+v", list)
	}
	var got []string
	for _, l := range left {
		name := strings.TrimPrefix(l.Dataset, rig.Parent+"/")
		if at := strings.Index(name, "gone"); at > 0 {
			name = ".tombstones/gone"
		}
		got = append(got, name)
		if len(l.Why) < 20 {
			t.Errorf("%s: %q", l.Dataset, l.Why)
		}
	}
	if diff := cmp.Diff([]string{".incoming/.copy.w", ".tombstones/gone", "b1", "b2", "b3", "b4", "b5", "b6"}, got); diff != "" {
		t.Errorf("it differs (-want +got)\n%s", diff)
	}
	if !slices.Equal(before, e.Pool.Names()) {
		t.Error("the pool has changed")
	}
	e.Pool.SetState("FAULTED")
	_, _, err = e.PassiveService().NewFinder(e.Node).ListRecoverable(t.Context())
	rig.WantKind(t, err, fault.Unavailable)
}
