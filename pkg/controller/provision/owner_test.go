package provision_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestOwnerIsKeptAndNotCompared(t *testing.T) {
	e := rig.New(t)
	r := rig.With(rig.OwnedBy("data", "shop", "pvc-1"), "csi.storage.k8s.io/fstype", "")
	e.MustCreate(r)
	want := map[string]string{"tarn:owner": `{"claim":"data","namespace":"shop","volume":"pvc-1"}`}
	wantOwn(e, "v", want, "tarn:owner")
	for _, again := range []provision.CreateRequest{rig.Request("v", volume.NFS), rig.OwnedBy("other", "", "pvc-2")} {
		e.MustCreate(again)
		wantOwn(e, "v", want, "tarn:owner")
	}
}

func TestNoOwnerWithoutMetadata(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("v", volume.NFS))
	wantOwn(e, "v", map[string]string{}, "tarn:owner")
}

// For any names, the stored owner is a single line of limited length that cannot forge other
// properties.
func TestOddOwners(t *testing.T) {
	for _, name := range []string{strings.Repeat("x", 9000), strings.Repeat("ü", 200), strings.Repeat("\x00", 400), "a\tb\nc", "a\xff\xfe", `"},{"`, "<script>"} {
		e := rig.New(t)
		e.MustCreate(rig.OwnedBy(name, name, name))
		got := e.OwnProperties("v", "tarn:owner")["tarn:owner"]
		if len(got) == 0 || len(got) > 8191 || strings.ContainsAny(got, "\t\n\x00") {
			t.Errorf("%d bytes: %.80q", len(got), got)
		}
	}
}

// Ephemeral volumes are recognized regardless of their name, and are not recovered as
// PersistentVolumes.
func TestEphemeralVolumesAreMarked(t *testing.T) {
	e := rig.New(t)
	ephemeral := func(name string) provision.CreateRequest {
		r := rig.With(rig.Request(name, volume.NFS), class.ParamEphemeral, "true")
		return rig.With(rig.With(r, class.ParamPodName, "web-0"), class.ParamPodNamespace, "shop")
	}
	e.MustCreate(rig.Request("v", volume.NFS))
	if v := e.MustCreate(ephemeral("e")); v.Context[class.ParamEphemeral] != "true" {
		t.Errorf("its context is %v", v.Context)
	}
	wantOwn(e, "e", map[string]string{"tarn:owner": `{"pod":"web-0","namespace":"shop"}`}, "tarn:owner")
	for name, r := range map[string]provision.CreateRequest{"v": ephemeral("v"), "e": rig.Request("e", volume.NFS)} {
		if _, err := e.Create(t.Context(), r); !errors.Is(err, fault.Exists) {
			t.Errorf("%s is taken for the other kind: %v", name, err)
		}
	}
	list, err := e.Observer().Inventory(t.Context())
	if err != nil || len(list) != 2 || !list[0].Ephemeral || list[1].Ephemeral {
		t.Fatalf("%+v, %v", list, err)
	}
	if got := list[0].Owner.String(); got != "pod shop/web-0" {
		t.Errorf("the owner is %s", got)
	}
	lasting, left, err := e.NewFinder(e.Node).ListRecoverable(t.Context())
	if err != nil || len(lasting) != 1 || len(left) != 1 || !strings.Contains(left[0].Why, "pod shop/web-0") {
		t.Errorf("%+v, %+v, %v", lasting, left, err)
	}
}

func TestRecordedClaimFollowsItsVolumeIntoTheTrash(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.KeptFor7d(rig.OwnedBy("prime-0b6e1c52-7a3d-4f19-9c44-5d2e8a7f6b10", "populator", "pvc-1")))
	uuid := e.OwnProperties("v", "tarn:uuid")["tarn:uuid"]
	rig.Must(t, e.Provisioner().RecordClaim(t.Context(), report.Binding{VolumeID: v.ID, UUID: uuid, Namespace: "shop", Claim: "data", PersistentVolume: "pvc-1"}))
	rig.Must(t, e.Provisioner().RecordClaim(t.Context(), report.Binding{VolumeID: v.ID, UUID: "an earlier volume", Namespace: "shop", Claim: "old"}))
	rig.Must(t, e.Delete(t.Context(), v.ID))
	rig.Must(t, e.Provisioner().RecordClaim(t.Context(), report.Binding{VolumeID: v.ID, UUID: uuid, Namespace: "shop", Claim: "late"}))
	if o := e.Restore("shop/data").Volume.Owner; o.Volume != "pvc-1" {
		t.Errorf("the owner is %+v", o)
	}
}
