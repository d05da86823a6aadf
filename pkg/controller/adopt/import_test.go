package adopt_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/adopt"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func importOf(dataset string, parameters map[string]string) adopt.Request {
	return adopt.Request{
		Dataset: dataset, As: volume.Owner{Namespace: "shop", Claim: "data"}, DryRun: true,
		Import: &adopt.Import{Parameters: parameters, Modes: []volume.AccessMode{volume.SingleNodeWriter}, Cluster: "c"},
	}
}

func TestImportedDiskGetsItsClass(t *testing.T) {
	e := rig.New(t)
	makeDisk(e, "tank/old", "xfs")
	adopter, r := e.NewAdopter(e.Devices()), importOf("tank/old", map[string]string{"snapshots": "daily=7", "keepDeleted": "1h", "uid": "5", "fsType": "ext4"})
	planned, err := adopter.Adopt(t.Context(), r)
	rig.Must(t, err)
	if d, err := e.Pool.Get(t.Context(), "tank/old"); err != nil || !d.HasNoUserProperties() {
		t.Fatalf("the dry run has changed the dataset: %v", err)
	}
	r.DryRun = false
	v, err := adopter.Adopt(t.Context(), r)
	rig.Must(t, err)
	_, stored, err := e.Pools().Load(t.Context(), volume.ID{Pool: "tank", Component: "old"}, pool.AllProperties)
	rig.Must(t, err)
	content, _ := record.StoredContent(stored.Dataset)
	if fmt.Sprint(planned) != fmt.Sprint(v) || v.Context[volume.ContextFSType] != "xfs" || stored.Policy.Snapshots.Daily != 7 || stored.Params.KeepDeleted != time.Hour ||
		stored.NewRoot() != nil || content.Format() != volume.FormatNever || record.ReadOwner(stored.Dataset).String() != "shop/data" || stored.Assignment().Cluster != "c" {
		t.Errorf("planned %+v, got %+v", planned, stored)
	}
}

func TestSecondImportOfAFilesystem(t *testing.T) {
	e, first := rig.New(t), volume.NewUUID()
	link, err := record.Restored{}.Replacing(first).Setting()
	rig.Must(t, err)
	makeHome(e, "tank/old", link, zfs.Setting{Name: volume.PropImport, Value: "{}"})
	r := importOf("tank/old", nil)
	r.DryRun = false
	v, err := e.NewAdopter(e.Devices()).Adopt(t.Context(), r)
	rig.Must(t, err)
	d, err := e.Pool.Get(t.Context(), rig.Parent+"/old")
	if err != nil || record.FilesystemIDOf(d) == "" || !slices.Equal(record.ReadRestored(d).Predecessors, []string{first}) {
		t.Errorf("the volume keeps the old file handles, or lacks its predecessor: %v, %v", d, err)
	}
	rig.Must(t, e.Delete(t.Context(), v.ID))
	if trash, err := e.Trash().ListPool(t.Context(), e.Pools().Find("tank")); len(trash) != 1 || !trash[0].Expires.IsZero() {
		t.Errorf("the trash has %+v (%v)", trash, err)
	}
}

func TestObstaclesOfAnImport(t *testing.T) {
	e := rig.New(t)
	makeDisk(e, "tank/btrfs", "btrfs")
	rig.Must(t, e.Pool.Make("tank/locked"))
	rig.Must(t, e.Pool.Encrypt("tank/locked"))
	makeHome(e, "tank/locked/files")
	for text, r := range map[string]adopt.Request{
		"mounts only ext3":     importOf("tank/btrfs", nil),
		"with another class":   importOf("tank/btrfs", map[string]string{"protocol": "nfs"}),
		"class has encryption": importOf("tank/btrfs", map[string]string{"encryption": "on"}),
		"its encryption root":  importOf("tank/locked/files", nil),
	} {
		if _, err := e.NewAdopter(e.Devices()).Adopt(t.Context(), r); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("want %q, got %v", text, err)
		}
	}
}
