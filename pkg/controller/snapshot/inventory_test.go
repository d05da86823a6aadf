package snapshot_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestInventoryListsEveryKind(t *testing.T) {
	e := rig.New(t, rig.SecondPool)
	const dataset = rig.Parent + "/v"
	rig.Must(t, e.Pool.Make("tank/other"))
	e.Start()
	v := e.Fill(rig.OwnedBy("data", "shop", "pvc-1"), 4*rig.MiB)
	_, err := e.CreateSnapshot(t.Context(), "z", v.ID, map[string]string{
		"csi.storage.k8s.io/volumesnapshot/name": "nightly", "csi.storage.k8s.io/volumesnapshot/namespace": "shop",
	})
	rig.Must(t, errors.Join(err, e.Pool.Erase(dataset), e.Pool.TakeSnapshot(dataset+"@auto"), e.Pool.Bookmark(dataset+"@auto", "cursor")))
	_, err = e.Pool.HoldSnapshot(dataset + "@auto")
	deleted := e.MustSnapshot("deleted", v.ID)
	e.MustCreate(rig.From(rig.Request("restored", volume.NFS), rig.OfSnapshot(deleted.ID)))
	e.MustCreate(rig.From(rig.Request("linked", volume.NFS), rig.OfVolume(v.ID)))
	e.MustSnapshot("left", e.MustCreate(rig.Request("gone", volume.ISCSI)).ID)
	e.DeleteAll("gone")
	rig.Must(t, errors.Join(err, e.DeleteSnapshot(t.Context(), deleted.ID), e.Pool.Bare(rig.Parent+"/unmanaged", 0),
		e.Pool.TakeSnapshot(rig.Parent+"/unmanaged@auto"), e.Pool.TakeSnapshot(rig.Parent+"@auto")))
	for _, name := range []string{"tank/other/.incoming", "tank/other/.tombstones", "tank/other"} {
		rig.Must(t, e.Pool.Destroy(t.Context(), name))
	}

	list, err := e.PassiveService().Snapshots().Inventory(t.Context())
	rig.WantKind(t, err, fault.Unavailable, `pool "other"`)
	var got []string
	for _, s := range list {
		label, _, _ := strings.Cut(strings.TrimPrefix(s.Label(), "."), ".")
		got = append(got, fmt.Sprintf("%s|%s|%t|%s|%s|%s|%d|%v|%d", s.Owner, s.Volume, s.VolumeDeleted, label, s.Kind, s.ID, s.UsedBytes/rig.MiB, s.Clones, s.Holds))
		if time.Since(s.Created) > time.Hour || s.DataBytes == 0 {
			t.Errorf("got %+v", s)
		}
	}
	if diff := cmp.Diff([]string{
		"|tank/gone|true|left|tarn|tank/gone@left|0|[]|0",
		"shop/data|tank/v|false|nightly|tarn|tank/v@z|4|[]|0",
		"shop/data|tank/v|false|auto|foreign||0|[]|1",
		"shop/data|tank/v|false|deleted|deleted||0|[tank/restored]|0",
		"shop/data|tank/v|false|clone|origin||0|[tank/linked]|0",
	}, got); diff != "" {
		t.Error(diff)
	}
}
