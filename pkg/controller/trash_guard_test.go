package controller_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
)

func TestTrashKeepsANewVolumeIfAnEvictionFails(t *testing.T) {
	e := newEnv(t)
	e.limitParent(400 * mebibyte)
	v := e.create(keptFor7d(request("v", volume.NFS)))
	e.trash("stuck", 200*mebibyte)
	e.cfg.ZFS = refusedDestroy{e.cfg.ZFS, e.trashed("stuck").Dataset}
	e.start()
	wantKind(t, e.Pool.Write(parent+"/v", gib/2), syscall.ENOSPC)
	wantKind(t, e.Delete(t.Context(), v.ID), fault.Unavailable)
	if !slices.Contains(e.datasets(), "v") {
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
	d, err := h.pool.Get(ctx, parent+"/freeing")
	if errors.Is(err, zfs.ErrNotExist) {
		return 0, nil
	}
	if *h.reads++; *h.reads > 3 {
		return 0, h.pool.Destroy(ctx, d.Name)
	}
	return d.Bytes("used"), err
}

func TestTrashWaitsUntilTheSpaceIsFree(t *testing.T) {
	e := newEnv(t)
	e.limitParent(1000 * mebibyte)
	e.trash("old", 400*mebibyte)
	e.trash("new", 400*mebibyte)
	e.cfg.Host = slowFreeing{e.cfg.Host, e.Pool, new(int)}
	e.start()
	e.Pool.Observe(func(c fakezfs.Call) {
		if c.Verb == "destroy" && c.Name != parent+"/freeing" {
			if err := e.Pool.Make(parent+"/freeing", zfs.Setting{Name: "refreservation", Value: strconv.Itoa(400 * mebibyte)}); err != nil {
				t.Error(err)
			}
		}
	})
	e.create(thickRequest("claim", volume.NFS, 450*mebibyte))
	e.wantTrash("new")
}

func TestTrashKeepsACloneWhoseOriginHasAHold(t *testing.T) {
	e := newEnv(t)
	e.limitParent(400 * mebibyte)
	e.fill(keptFor7d(request("a", volume.NFS)), 200*mebibyte)
	e.create(from(keptFor7d(request("b", volume.NFS)), ofVolume("tank/a")))
	_, err := e.Pool.HoldSnapshot(e.property(parent+"/b", "origin"))
	must(t, err)
	e.deleteAll("a", "b")
	_, err = e.Create(t.Context(), thickRequest("claim", volume.NFS, 300*mebibyte))
	wantKind(t, err, fault.Exhausted)
	e.wantTrash("a", "b")
}

func TestTrashKeepsTheOriginIfItsCloneIsEnough(t *testing.T) {
	e := newEnv(t)
	e.limitParent(1000 * mebibyte)
	e.fill(keptFor7d(request("a", volume.NFS)), 100*mebibyte)
	e.fill(from(keptFor7d(request("b", volume.NFS)), ofVolume("tank/a")), 500*mebibyte)
	e.deleteAll("a", "b")
	e.create(thickRequest("claim", volume.NFS, 600*mebibyte))
	e.wantTrash("a")
}

// The copy needs space in two pools, and only one of them can provide it.
func TestTrashIsKeptIfAnotherPoolIsFull(t *testing.T) {
	for range 20 { // the pools are visited in a random order
		e := newEnv(t)
		must(t, e.Pool.Make("tank/other", zfs.Setting{Name: "quota", Value: strconv.Itoa(400 * mebibyte)}))
		second(&e.cfg)
		e.start()
		e.limitParent(400 * mebibyte)
		v := e.create(with(thickRequest("v", volume.NFS, 300*mebibyte), "pool", "other"))
		must(t, e.Pool.Write("tank/other/v", 290*mebibyte))
		e.trash("a", 200*mebibyte)
		_, err := e.Create(t.Context(), full(request("c", volume.NFS), ofVolume(v.ID)))
		wantKind(t, err, fault.Exhausted)
		e.wantTrash("a")
	}
}

func TestTrashIsKeptFarAboveTheQuota(t *testing.T) {
	e := newEnv(t)
	e.limitParent(400 * mebibyte)
	e.fill(request("v", volume.NFS), 300*mebibyte)
	e.trash("a", 50*mebibyte)
	e.replicate("v", parent+"/excess")
	_, err := e.Create(t.Context(), thickRequest("claim", volume.NFS, 10*mebibyte))
	wantKind(t, err, fault.Exhausted)
	e.wantTrash("a")
}

func TestTrashYieldsBetweenReconciles(t *testing.T) {
	e := newEnv(t)
	e.limitParent(1000 * mebibyte)
	e.trash("a", 950*mebibyte)
	must(t, e.Trash().CheckHeadroom(t.Context(), e.Pools().Find("tank")))
	e.wantDatasets()
}

func TestTrashExpiryKeepsForeignSnapshots(t *testing.T) {
	e := newEnv(t)
	e.trash("a", 1)
	entry := e.trashed("a")
	must(t, errors.Join(e.Pool.TakeSnapshot(entry.Dataset+"@backup"), e.Pool.Put(entry.Dataset, "tarn:deleted", `{"until":"2001-01-01T00:00:00Z"}`)))
	e.wantTrash()
	if !slices.Contains(e.Pool.Names(), entry.Dataset+"@backup") {
		t.Error("the snapshot was destroyed")
	}
	_, err := e.Trash().Restore(t.Context(), entry)
	wantKind(t, err, fault.NotFound, "no longer in the trash")
}

func TestTrashRestoreWaitsForAnEviction(t *testing.T) {
	e := newEnv(t)
	e.limitParent(1000 * mebibyte)
	e.trash("a", 950*mebibyte)
	entry, restored := e.trashed("a"), errors.New("not tried")
	e.Pool.Observe(func(c fakezfs.Call) {
		if c.Verb == "inventory" {
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			defer cancel()
			_, restored = e.Trash().Restore(ctx, entry)
		}
	})
	must(t, e.Trash().CheckHeadroom(t.Context(), e.Pools().Find("tank")))
	if !errors.Is(restored, context.DeadlineExceeded) && !errors.Is(restored, fault.Busy) {
		t.Errorf("the restore during the eviction: %v", restored)
	}
	e.wantDatasets()
}

// fullParent is a host on which a new mount point needs a free mebibyte.
type fullParent struct{ pool.Host }

func (h fullParent) MountNew(ctx context.Context, dataset, dir string, atime bool) error {
	if free, err := h.Available(ctx, parent); err != nil || free < mebibyte {
		return errors.Join(err, syscall.EDQUOT)
	}
	return h.Host.MountNew(ctx, dataset, dir, atime)
}

func TestTrashYieldsToAMountPoint(t *testing.T) {
	e := newEnv(t, func(c *controller.Config) { c.Host = fullParent{c.Host} })
	e.trash("a", 100*mebibyte)
	e.limitParent(100*mebibyte + 3*mebibyte/4)
	e.create(request("v", volume.NFS))
	e.wantDatasets("v")
}
