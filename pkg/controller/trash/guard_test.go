package trash_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestTrashKeepsANewVolumeIfAnEvictionFails(t *testing.T) {
	e := rig.New(t)
	limitParent(e, 400*rig.MiB)
	v := e.MustCreate(rig.KeptFor7d(rig.Request("v", volume.NFS)))
	e.PutInTrash("stuck", 200*rig.MiB)
	e.Config.ZFS = refusedDestroy{e.Config.ZFS, e.Trashed("stuck").Dataset}
	e.Start()
	rig.WantKind(t, e.Pool.Write(rig.Parent+"/v", rig.GiB/2), syscall.ENOSPC)
	rig.WantKind(t, e.Delete(t.Context(), v.ID), fault.Unavailable)
	if !slices.Contains(e.Datasets(), "v") {
		t.Error("the volume was destroyed")
	}
}

// slowFreeing is a host that frees the space of the dataset "freeing" only after some reads.
type slowFreeing struct {
	pool.Host
	pool  *fakezfs.ZFS
	reads *int
}

func (h slowFreeing) Freeing(ctx context.Context, _ string) (int64, error) {
	d, err := h.pool.Get(ctx, rig.Parent+"/freeing")
	if errors.Is(err, zfs.ErrNotExist) {
		return 0, nil
	}
	if *h.reads++; *h.reads > 3 {
		return 0, h.pool.Destroy(ctx, d.Name)
	}
	return d.Bytes("used"), err
}

func TestTrashWaitsUntilTheSpaceIsFree(t *testing.T) {
	e := rig.New(t)
	limitParent(e, 1000*rig.MiB)
	e.PutInTrash("old", 400*rig.MiB)
	e.PutInTrash("new", 400*rig.MiB)
	e.Config.Host = slowFreeing{e.Config.Host, e.Pool, new(int)}
	e.Start()
	e.Pool.Observe(func(c fakezfs.Call) {
		if c.Verb == "destroy" && c.Name != rig.Parent+"/freeing" {
			if err := e.Pool.Make(rig.Parent+"/freeing", zfs.Setting{Name: "refreservation", Value: strconv.Itoa(400 * rig.MiB)}); err != nil {
				t.Error(err)
			}
		}
	})
	e.MustCreate(thickRequest("claim", volume.NFS, 450*rig.MiB))
	e.WantTrash("new")
}

func TestTrashKeepsACloneWhoseOriginHasAHold(t *testing.T) {
	e := rig.New(t)
	limitParent(e, 400*rig.MiB)
	e.Fill(rig.KeptFor7d(rig.Request("a", volume.NFS)), 200*rig.MiB)
	e.MustCreate(rig.From(rig.KeptFor7d(rig.Request("b", volume.NFS)), rig.OfVolume("tank/a")))
	_, err := e.Pool.HoldSnapshot(e.Property(rig.Parent+"/b", "origin"))
	rig.Must(t, err)
	e.DeleteAll("a", "b")
	_, err = e.Create(t.Context(), thickRequest("claim", volume.NFS, 300*rig.MiB))
	rig.WantKind(t, err, fault.Exhausted)
	e.WantTrash("a", "b")
}

func TestOnlyAHoldLetsAScheduledSnapshotPreventAnEviction(t *testing.T) {
	e := rig.New(t)
	limitParent(e, 400*rig.MiB)
	e.Fill(rig.KeptFor7d(rig.Request("a", volume.NFS)), 200*rig.MiB)
	var snapshots []string
	for _, hour := range []int64{1, 2} {
		name := "@" + record.ScheduledName(time.Unix(hour*3600, 0))
		rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/a"+name))
		snapshots = append(snapshots, name)
	}
	e.DeleteAll("a")
	tombstone := e.Trashed("a").Dataset
	release, err := e.Pool.HoldSnapshot(tombstone + snapshots[1])
	rig.Must(t, err)
	claim := thickRequest("claim", volume.NFS, 300*rig.MiB)
	_, err = e.Create(t.Context(), claim)
	rig.WantKind(t, err, fault.Exhausted)
	for _, name := range snapshots {
		_, err := e.Pool.Get(t.Context(), tombstone+name)
		rig.Must(t, err)
	}
	release()
	e.MustCreate(claim)
	e.WantTrash()
}

func TestTrashKeepsTheOriginIfItsCloneIsEnough(t *testing.T) {
	e := rig.New(t)
	limitParent(e, 1000*rig.MiB)
	e.Fill(rig.KeptFor7d(rig.Request("a", volume.NFS)), 100*rig.MiB)
	e.Fill(rig.From(rig.KeptFor7d(rig.Request("b", volume.NFS)), rig.OfVolume("tank/a")), 500*rig.MiB)
	e.DeleteAll("a", "b")
	e.MustCreate(thickRequest("claim", volume.NFS, 600*rig.MiB))
	e.WantTrash("a")
}

// The copy needs space in two pools, and only one of them can provide it.
func TestTrashIsKeptIfAnotherPoolIsFull(t *testing.T) {
	for range 20 { // the pools are visited in a random order
		e := rig.New(t)
		rig.Must(t, e.Pool.Make("tank/other", zfs.Setting{Name: "quota", Value: strconv.Itoa(400 * rig.MiB)}))
		rig.SecondPool(&e.Config)
		e.Start()
		limitParent(e, 400*rig.MiB)
		v := e.MustCreate(rig.With(thickRequest("v", volume.NFS, 300*rig.MiB), "pool", "other"))
		rig.Must(t, e.Pool.Write("tank/other/v", 290*rig.MiB))
		e.PutInTrash("a", 200*rig.MiB)
		_, err := e.Create(t.Context(), rig.FullCopy(rig.Request("c", volume.NFS), rig.OfVolume(v.ID)))
		rig.WantKind(t, err, fault.Exhausted)
		e.WantTrash("a")
	}
}

func TestTrashIsKeptFarAboveTheQuota(t *testing.T) {
	e := rig.New(t)
	limitParent(e, 400*rig.MiB)
	e.Fill(rig.Request("v", volume.NFS), 300*rig.MiB)
	e.PutInTrash("a", 50*rig.MiB)
	e.Replicate("v", rig.Parent+"/excess")
	_, err := e.Create(t.Context(), thickRequest("claim", volume.NFS, 10*rig.MiB))
	rig.WantKind(t, err, fault.Exhausted)
	e.WantTrash("a")
}

func TestTrashYieldsBetweenReconciles(t *testing.T) {
	e := rig.New(t)
	limitParent(e, 1000*rig.MiB)
	e.PutInTrash("a", 950*rig.MiB)
	rig.Must(t, e.Trash().CheckHeadroom(t.Context(), e.Pools().Find("tank")))
	e.WantDatasets()
}

func TestTrashExpiryKeepsForeignSnapshots(t *testing.T) {
	e := rig.New(t)
	e.PutInTrash("a", 1)
	entry := e.Trashed("a")
	rig.Must(t, errors.Join(e.Pool.TakeSnapshot(entry.Dataset+"@backup"), e.Pool.Put(entry.Dataset, "tarn:deleted", `{"until":"2001-01-01T00:00:00Z"}`)))
	e.WantTrash()
	if !slices.Contains(e.Pool.Names(), entry.Dataset+"@backup") {
		t.Error("the snapshot was destroyed")
	}
	_, err := e.Trash().Restore(t.Context(), entry)
	rig.WantKind(t, err, fault.NotFound, "no longer in the trash")
}

func TestTrashRestoreWaitsForAnEviction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := rig.New(t)
		limitParent(e, 1000*rig.MiB)
		e.PutInTrash("a", 950*rig.MiB)
		entry, restored := e.Trashed("a"), errors.New("not tried")
		e.Pool.Observe(func(c fakezfs.Call) {
			if c.Verb == "inventory" {
				ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
				defer cancel()
				_, restored = e.Trash().Restore(ctx, entry)
			}
		})
		rig.Must(t, e.Trash().CheckHeadroom(t.Context(), e.Pools().Find("tank")))
		if !errors.Is(restored, context.DeadlineExceeded) && !errors.Is(restored, fault.Busy) {
			t.Errorf("the restore during the eviction: %v", restored)
		}
		e.WantDatasets()
	})
}

// fullParent is a host on which a new mount point needs a free mebibyte.
type fullParent struct{ pool.Host }

func (h fullParent) MountNew(ctx context.Context, dataset, dir string, atime bool) error {
	if free, err := h.Available(ctx, rig.Parent); err != nil || free < rig.MiB {
		return errors.Join(err, syscall.EDQUOT)
	}
	return h.Host.MountNew(ctx, dataset, dir, atime)
}

func TestTrashYieldsToAMountPoint(t *testing.T) {
	e := rig.New(t, func(c *controller.Config) { c.Host = fullParent{c.Host} })
	e.PutInTrash("a", 100*rig.MiB)
	limitParent(e, 100*rig.MiB+3*rig.MiB/4)
	e.MustCreate(rig.Request("v", volume.NFS))
	e.WantDatasets("v")
}
