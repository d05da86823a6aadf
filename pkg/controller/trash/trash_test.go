package trash_test

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func limitParent(e *rig.Env, bytes int64) {
	rig.Must(e.T, e.Pool.Put(rig.Parent, "quota", fmt.Sprint(bytes)))
}

func TestTrashRestoresDataSnapshotsAndReservation(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		r := rig.With(rig.KeptFor7d(rig.Request("a", protocol)), "thin", "false")
		v := e.MustCreate(rig.With(rig.With(r, "csi.storage.k8s.io/pvc/name", "data"), "csi.storage.k8s.io/pvc/namespace", "shop"))
		e.WriteData("a", protocol, "orders")
		snap := e.MustSnapshot("s", v.ID)
		rig.Must(t, errors.Join(e.Delete(t.Context(), v.ID), e.Delete(t.Context(), v.ID)))
		e.Start()
		if entry := e.Trashed(v.ID); !entry.Held || entry.UsedBytes >= rig.GiB || entry.Expires.Sub(entry.Deleted).Hours() != 7*24 {
			t.Errorf("got %+v", entry)
		}
		stale := e.Trashed("a")
		e.Restore("shop/data")
		rig.Must(t, e.Trash().Discard(t.Context(), stale))
		e.MustCreate(rig.From(rig.Request("b", protocol), rig.OfSnapshot(snap.ID)))
		e.MustCreate(rig.With(r, "keepDeleted", "168 Hours"))
		e.MustCreate(rig.With(r, "keepDeleted", "1w"))
		e.MustPublish(rig.To(v, rig.NodeA))
		e.WantData("a", protocol, "orders")
		if d, err := e.Pool.Get(t.Context(), rig.Parent+"/a"); err != nil || d.Bytes("refreservation") < rig.GiB {
			t.Errorf("the reservation is missing: %v", err)
		}
		e.WantTrash()
	})
}

func TestTrashOutlivesDependentsAndExpires(t *testing.T) {
	e := rig.New(t, func(c *controller.Config) { c.DeleteForeignSnapshots = true })
	var snaps []string
	for _, name := range []string{"a", "b"} {
		v := e.MustCreate(rig.KeptFor7d(rig.Request(name, volume.NFS)))
		snaps = append(snaps, e.MustSnapshot(name, v.ID).ID)
		rig.Must(t, e.Delete(t.Context(), v.ID))
	}
	rig.Must(t, e.DeleteSnapshot(t.Context(), snaps[0]))
	if orphans, err := e.NewFinder(e.Node).List(t.Context()); err != nil || len(orphan.Removable(orphans)) > 0 {
		t.Errorf("got %v, %v", orphans, err)
	}
	rig.Must(t, e.Pool.TakeSnapshot(e.Trashed("a").Dataset+"@autosnap"))
	rig.Must(t, e.Pool.Put(e.Trashed("a").Dataset, "tarn:deleted", "damaged"))
	e.WantTrash("a", "b")
	for _, name := range []string{"a", "b"} {
		rig.Must(t, e.Pool.Put(e.Trashed(name).Dataset, "tarn:deleted", `{"until":"2001-01-01T00:00:00Z"}`))
	}
	e.WantTrash()
	e.WantSnapshots(snaps[1])
	rig.Must(t, e.DeleteSnapshot(t.Context(), snaps[1]))
	e.WantDatasets()
}

func TestTrashWithAReusedName(t *testing.T) {
	e := rig.New(t)
	e.PutInTrash("a", 1)
	first := e.Trashed("a")
	e.PutInTrash("a", 1)
	_, err := e.Trash().List(t.Context()).Find("a")
	rig.WantKind(t, err, fault.Invalid, first.UUID)
	e.Restore(first.UUID)
	_, err = e.Trash().Restore(t.Context(), e.Trashed("a"))
	rig.WantKind(t, err, fault.Exists)
	rig.WantKind(t, e.Trash().Discard(t.Context(), report.TrashEntry{ID: "tank/a", Dataset: rig.Parent + "/a"}), fault.Invalid)
	rig.Must(t, e.Trash().Discard(t.Context(), e.Trashed("a")))
	e.WantDatasets("a")
}

// stillFreeing is a host on which ZFS has not finished a destroy.
type stillFreeing struct{ pool.Host }

func (stillFreeing) Freeing(context.Context, string) (int64, error) { return rig.GiB, nil }

func TestTrashEvictsOnlyTheOldestThatFreeSpace(t *testing.T) {
	e := rig.New(t)
	for _, name := range []string{"held", "old", "new"} {
		e.PutInTrash(name, rig.GiB)
	}
	rig.Must(t, e.Pool.TakeSnapshot(e.Trashed("held").Dataset+"@backup"))
	limitParent(e, 3*rig.GiB+rig.GiB/4)
	host := e.Config.Host
	e.Config.Host = stillFreeing{host}
	e.Start()
	e.WantTrash("held", "old", "new")
	e.Config.Host = host
	e.Start()
	e.WantTrash("held", "new")
	if r := e.Reconciler().Last().Pools[0].Trash; r.Evicted != 1 || r.Recent[0].ID != "tank/old" || r.FreeableBytes/rig.GiB != 1 {
		t.Errorf("got %+v", r)
	}
}

func TestTrashYieldsToReservations(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		limitParent(e, 8*rig.GiB)
		for _, name := range []string{"a", "b", "c"} {
			e.PutInTrash(name, 2*rig.GiB)
		}
		r := rig.With(rig.Request("a", protocol), "thin", "false")
		_, err := e.Create(t.Context(), rig.Sized(r, 9*rig.GiB, 0))
		rig.WantKind(t, err, fault.Exhausted)
		e.WantTrash("a", "b", "c")
		if available, _, _, err := e.Capacity(t.Context(), r.Parameters, nil); err != nil || available < 7*rig.GiB {
			t.Errorf("the capacity is %d: %v", available, err)
		}
		v := e.MustCreate(rig.Sized(r, 3*rig.GiB, 0))
		_, _, err = e.Expand(t.Context(), provision.ExpandRequest{VolumeID: v.ID, Size: volume.Range{RequiredBytes: 9 * rig.GiB}})
		rig.WantKind(t, err, fault.Range)
		e.WantTrash("b", "c")
		_, _, err = e.Expand(t.Context(), provision.ExpandRequest{VolumeID: v.ID, Size: volume.Range{RequiredBytes: 5 * rig.GiB}})
		rig.Must(t, err)
		e.WantTrash("c")
	})
}

func TestTrashInAFullPool(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.With(rig.KeptFor7d(rig.Request("a", volume.NFS)), "thin", "false"))
	rig.Must(t, errors.Join(e.Pool.Write(rig.Parent+"/a", rig.GiB/4), e.Delete(t.Context(), v.ID)))
	limitParent(e, rig.GiB/2)
	if r := e.Restore("a"); len(r.Warnings) != 1 {
		t.Errorf("the missing reservation has the warnings %q", r.Warnings)
	}
	rig.WantKind(t, e.Pool.Write(rig.Parent+"/a", rig.GiB/2), syscall.ENOSPC)
	rig.Must(t, e.Delete(t.Context(), v.ID))
	e.WantDatasets()
}

func TestTrashFollowsARekey(t *testing.T) {
	h := rig.NewKeyedHost(t)
	root, clone := h.MustCreate(rig.KeptFor7d(rig.KeyedRequest("x", ""))), h.MustCreate(rig.KeptFor7d(rig.KeyedRequest("y", "tank/x")))
	rig.Must(t, errors.Join(h.Delete(t.Context(), root.ID), h.Delete(t.Context(), clone.ID)))
	h.Plugin.Rotate()
	h.WantKeyAction(keyring.Rewrap, clone.ID, "rewrapped rewrapped")
	h.WantKeyAction(keyring.Rekey, clone.ID, "rekeyed rekeyed")
	h.PowerCycle()
	for _, v := range []volume.Volume{clone, root} {
		h.Restore(v.ID)
		h.MustPublish(rig.To(v, rig.NodeA))
	}
	h.WantKeysVerified()
}

func TestTrashOfADrainedPoolIsUntouched(t *testing.T) {
	m := rig.NewMovableHost(t)
	m.PutInTrash("a", 1)
	entry := m.Trashed("a")
	rig.Must(t, m.DrainPool(false))
	_, err := m.Trash().Restore(t.Context(), entry)
	for _, err := range []error{err, m.Trash().Discard(t.Context(), entry), m.Trash().List(t.Context()).Err()} {
		rig.WantKind(t, err, fault.Unavailable, "drained")
	}
}

type rootRefused struct{ pool.Host }

func (rootRefused) SetRoot(context.Context, string, zfs.Root) error { return zfs.ErrBadValue }

func TestTrashTakesNoFailedOrEphemeralVolumes(t *testing.T) {
	e := rig.New(t, func(c *controller.Config) { c.Host = rootRefused{c.Host} })
	_, err := e.Create(t.Context(), rig.KeptFor7d(rig.Request("a", volume.NFS)))
	rig.WantKind(t, err, fault.Invalid)
	r := rig.Request("b", volume.ISCSI)
	for _, value := range []string{"7", "1M", "-1h", "true", "", "3651d"} {
		_, err := e.Create(t.Context(), rig.With(r, "keepDeleted", value))
		rig.WantKind(t, err, fault.Invalid, "keepDeleted", "7d")
	}
	rig.Must(t, e.Delete(t.Context(), e.MustCreate(rig.With(rig.KeptFor7d(r), class.ParamEphemeral, "true")).ID))
	e.MustCreate(r)
	rig.Must(t, e.Delete(t.Context(), e.MustCreate(rig.With(r, "keepDeleted", "0")).ID))
	rig.Must(t, e.Delete(t.Context(), e.MustCreate(rig.With(r, "keepDeleted", "Off")).ID))
	e.WantDatasets()
}

func TestTrashKeepsADamagedVolume(t *testing.T) {
	for property, repaired := range map[string]string{"tarn:size": fmt.Sprint(rig.GiB), "tarn:uuid": "0b6e1c527a3d4f199c445d2e8a7f6b10"} {
		e := rig.New(t)
		v := e.MustCreate(rig.KeptFor7d(rig.Request("a", volume.NFS)))
		rig.Must(t, errors.Join(e.Pool.Put(rig.Parent+"/a", property, "damaged"), e.Delete(t.Context(), v.ID)))
		e.WantTrash("a")
		rig.Must(t, e.Pool.Put(e.Trashed("a").Dataset, property, repaired))
		e.Restore("a")
		e.MustPublish(rig.To(v, rig.NodeA))
	}
}

func TestTrashDoesNotEvictAVolumeWithAChild(t *testing.T) {
	e := rig.New(t)
	e.PutInTrash("a", rig.GiB)
	rig.Must(t, e.Pool.Make(e.Trashed("a").Dataset+"/child"))
	limitParent(e, rig.GiB+rig.GiB/20)
	e.WantTrash("a")
}

// A volume that is received from a backup has the uuid of the deleted original.
func TestTrashDoesNotHideTheKeyOfAReceivedBackup(t *testing.T) {
	e := rig.New(t, rig.WithKMS(t))
	r := rig.KeptFor7d(rig.Encrypted("v", volume.NFS, "relock", "onUnpublish"))
	rig.Must(t, e.Delete(t.Context(), e.MustCreate(r).ID))
	v := e.MustCreate(r)
	rig.Must(t, e.Pool.Put(rig.Parent+"/v", "tarn:uuid", e.Trashed("v").UUID))
	e.MustPublish(rig.To(v, rig.NodeA))
	rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
	e.WantKeyLoaded("v", false)
}
