package reassign_test

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestNoRequestEndsTheSnapshotOfARebind(t *testing.T) {
	h := newHost(rig.New(t), nfs, "thin", "false")
	h.limit(1000 * rig.MiB)
	request := func(name string) (r provision.CreateRequest) { return rig.Sized(h.request(name), 200*rig.MiB, 0) }
	h.cluster.Bind(request("pvc-1"), "")
	rig.Must(t, h.Pool.Write(dataset("pvc-1"), 100*rig.MiB))
	h.DeleteAll("pvc-1")
	h.cluster.Bind(request("pvc-2"), fromTrash)
	h.wantSavepoints(1)
	_, err := h.Create(t.Context(), thick("new", (h.bytes(rig.Parent, "available")/rig.MiB-5)*rig.MiB))
	h.WantTrash()
	rig.WantKind(t, err, fault.Exhausted)
	h.wantSavepoints(1)
}

func TestNoRequestInASiblingPoolEvictsTheOnlyCopy(t *testing.T) {
	e := rig.New(t)
	rig.Must(t, e.Pool.Create(t.Context(), zfs.Spec{Name: "tank/second"}))
	second := e.Config.Pools[0]
	second.Name, second.Parent = "second", "tank/second"
	e.Config.Pools = append(e.Config.Pools, second)
	e.Start()
	h := newHost(e, nfs, "pool", "tank")
	rig.Must(t, h.Pool.Put("tank", "quota", "1048576000"))
	h.begin()
	rig.Must(t, h.Pool.Write(dataset("pvc-1"), 300*rig.MiB))
	h.DeleteAll("pvc-1")
	size := (h.bytes(rig.Parent, "available")/rig.MiB - 2) * rig.MiB
	_, err := h.Create(t.Context(), rig.With(thick("own", size), "pool", "tank"))
	rig.WantKind(t, err, fault.Exhausted)
	_, err = h.Create(t.Context(), rig.With(thick("new", size), "pool", "second"))
	rig.WantKind(t, err, fault.Exhausted)
	h.WantTrash("pvc-1")
}

func TestNoCloneOfAThickVolumeEvictsTheOnlyCopy(t *testing.T) {
	for _, kind := range []string{"thin", "thick"} {
		t.Run(kind, func(t *testing.T) {
			h := newSmallHost(t)
			h.MustCreate(thick("full", 110*rig.MiB))
			rig.Must(t, h.Pool.Write(dataset("full"), 100*rig.MiB))
			r, free := rig.With(rig.Sized(rig.Request("new", nfs), 110*rig.MiB, 0), "thin", "true"), int64(105)
			if kind == "thick" {
				r, free = thick("new", 110*rig.MiB), 215
			}
			h.leave(free * rig.MiB)
			_, err := h.Create(t.Context(), rig.From(r, rig.OfVolume("tank/full")))
			t.Log(err)
			h.WantTrash("pvc-1")
		})
	}
}
