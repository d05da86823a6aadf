package controller_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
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
	"github.com/tarn-csi/tarn/pkg/controller/trash"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

func keptFor7d(r provision.CreateRequest) provision.CreateRequest {
	return with(r, "keepDeleted", "7d")
}

// trash creates and deletes a volume with the given amount of data.
func (e *env) trash(name string, bytes int64) {
	e.t.Helper()
	v := e.create(keptFor7d(sized(request(name, volume.NFS), bytes+gib, 0)))
	must(e.t, errors.Join(e.Pool.Write(parent+"/"+name, bytes), e.Delete(e.t.Context(), v.ID)))
}

func (e *env) trashed(name string) report.TrashEntry {
	e.t.Helper()
	entry, err := e.Trash().List(e.t.Context()).Find(name)
	must(e.t, err)
	return entry
}

func (e *env) restore(name string) trash.Restored {
	e.t.Helper()
	r, err := e.Trash().Restore(e.t.Context(), e.trashed(name))
	must(e.t, err)
	return r
}

// wantTrash checks the trash after a reconcile.
func (e *env) wantTrash(want ...string) {
	e.t.Helper()
	must(e.t, e.Reconcile(e.t.Context()))
	var got []string
	for _, entry := range e.Trash().List(e.t.Context()).Entries {
		got = append(got, strings.TrimPrefix(entry.ID, "tank/"))
	}
	if n := e.Reconciler().Last().Pools[0].Trash.Volumes; !slices.Equal(got, want) || n != len(want) {
		e.t.Fatalf("the trash has %q and reports %d volumes, want %q", got, n, want)
	}
}

func (e *env) limitParent(bytes int64) { must(e.t, e.Pool.Put(parent, "quota", fmt.Sprint(bytes))) }

func TestTrashRestoresDataSnapshotsAndReservation(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		r := with(keptFor7d(request("a", protocol)), "thin", "false")
		v := e.create(with(with(r, "csi.storage.k8s.io/pvc/name", "data"), "csi.storage.k8s.io/pvc/namespace", "shop"))
		e.write("a", protocol, "orders")
		snap := e.snapshot("s", v.ID)
		must(t, errors.Join(e.Delete(t.Context(), v.ID), e.Delete(t.Context(), v.ID)))
		e.start()
		if entry := e.trashed(v.ID); !entry.Held || entry.UsedBytes >= gib || entry.Expires.Sub(entry.Deleted).Hours() != 7*24 {
			t.Errorf("got %+v", entry)
		}
		stale := e.trashed("a")
		e.restore("shop/data")
		must(t, e.Trash().Discard(t.Context(), stale))
		e.create(from(request("b", protocol), ofSnapshot(snap.ID)))
		e.create(with(r, "keepDeleted", "168 Hours"))
		e.create(with(r, "keepDeleted", "1w"))
		e.publish(to(v, nodeA))
		e.wantData("a", protocol, "orders")
		if d, err := e.Pool.Get(t.Context(), parent+"/a"); err != nil || d.Bytes("refreservation") < gib {
			t.Errorf("the reservation is missing: %v", err)
		}
		e.wantTrash()
	})
}

func TestTrashOutlivesDependentsAndExpires(t *testing.T) {
	e := newEnv(t, func(c *controller.Config) { c.DeleteForeignSnapshots = true })
	var snaps []string
	for _, name := range []string{"a", "b"} {
		v := e.create(keptFor7d(request(name, volume.NFS)))
		snaps = append(snaps, e.snapshot(name, v.ID).ID)
		must(t, e.Delete(t.Context(), v.ID))
	}
	must(t, e.DeleteSnapshot(t.Context(), snaps[0]))
	if orphans, err := e.NewFinder(e.node).List(t.Context()); err != nil || len(orphan.Removable(orphans)) > 0 {
		t.Errorf("got %v, %v", orphans, err)
	}
	must(t, e.Pool.TakeSnapshot(e.trashed("a").Dataset+"@autosnap"))
	must(t, e.Pool.Put(e.trashed("a").Dataset, "tarn:deleted", "damaged"))
	e.wantTrash("a", "b")
	for _, name := range []string{"a", "b"} {
		must(t, e.Pool.Put(e.trashed(name).Dataset, "tarn:deleted", `{"until":"2001-01-01T00:00:00Z"}`))
	}
	e.wantTrash()
	e.wantSnapshots(snaps[1])
	must(t, e.DeleteSnapshot(t.Context(), snaps[1]))
	e.wantDatasets()
}

func TestTrashWithAReusedName(t *testing.T) {
	e := newEnv(t)
	e.trash("a", 1)
	first := e.trashed("a")
	e.trash("a", 1)
	_, err := e.Trash().List(t.Context()).Find("a")
	wantKind(t, err, fault.Invalid, first.UUID)
	e.restore(first.UUID)
	_, err = e.Trash().Restore(t.Context(), e.trashed("a"))
	wantKind(t, err, fault.Exists)
	wantKind(t, e.Trash().Discard(t.Context(), report.TrashEntry{ID: "tank/a", Dataset: parent + "/a"}), fault.Invalid)
	must(t, e.Trash().Discard(t.Context(), e.trashed("a")))
	e.wantDatasets("a")
}

// stillFreeing is a host on which ZFS has not finished a destroy.
type stillFreeing struct{ pool.Host }

func (stillFreeing) Freeing(context.Context, string) (int64, error) { return gib, nil }

func TestTrashEvictsOnlyTheOldestThatFreeSpace(t *testing.T) {
	e := newEnv(t)
	for _, name := range []string{"held", "old", "new"} {
		e.trash(name, gib)
	}
	must(t, e.Pool.TakeSnapshot(e.trashed("held").Dataset+"@backup"))
	e.limitParent(3*gib + gib/4)
	host := e.cfg.Host
	e.cfg.Host = stillFreeing{host}
	e.start()
	e.wantTrash("held", "old", "new")
	e.cfg.Host = host
	e.start()
	e.wantTrash("held", "new")
	if r := e.Reconciler().Last().Pools[0].Trash; r.Evicted != 1 || r.Recent[0].ID != "tank/old" || r.FreeableBytes/gib != 1 {
		t.Errorf("got %+v", r)
	}
}

func TestTrashYieldsToReservations(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		e.limitParent(8 * gib)
		for _, name := range []string{"a", "b", "c"} {
			e.trash(name, 2*gib)
		}
		r := with(request("a", protocol), "thin", "false")
		_, err := e.Create(t.Context(), sized(r, 9*gib, 0))
		wantKind(t, err, fault.Exhausted)
		e.wantTrash("a", "b", "c")
		if available, _, _, err := e.Capacity(t.Context(), r.Parameters, nil); err != nil || available < 7*gib {
			t.Errorf("the capacity is %d: %v", available, err)
		}
		v := e.create(sized(r, 3*gib, 0))
		_, _, err = e.Expand(t.Context(), provision.ExpandRequest{VolumeID: v.ID, Size: volume.Range{RequiredBytes: 9 * gib}})
		wantKind(t, err, fault.Range)
		e.wantTrash("b", "c")
		_, _, err = e.Expand(t.Context(), provision.ExpandRequest{VolumeID: v.ID, Size: volume.Range{RequiredBytes: 5 * gib}})
		must(t, err)
		e.wantTrash("c")
	})
}

func TestTrashInAFullPool(t *testing.T) {
	e := newEnv(t)
	v := e.create(with(keptFor7d(request("a", volume.NFS)), "thin", "false"))
	must(t, errors.Join(e.Pool.Write(parent+"/a", gib/4), e.Delete(t.Context(), v.ID)))
	e.limitParent(gib / 2)
	if r := e.restore("a"); len(r.Warnings) != 1 {
		t.Errorf("the missing reservation has the warnings %q", r.Warnings)
	}
	wantKind(t, e.Pool.Write(parent+"/a", gib/2), syscall.ENOSPC)
	must(t, e.Delete(t.Context(), v.ID))
	e.wantDatasets()
}

func TestTrashFollowsARekey(t *testing.T) {
	h := newKeyedHost(t)
	root, clone := h.create(keptFor7d(keyedRequest("x", ""))), h.create(keptFor7d(keyedRequest("y", "tank/x")))
	must(t, errors.Join(h.Delete(t.Context(), root.ID), h.Delete(t.Context(), clone.ID)))
	h.plugin.Rotate()
	h.want(keyring.Rewrap, clone.ID, "rewrapped rewrapped")
	h.want(keyring.Rekey, clone.ID, "rekeyed rekeyed")
	h.powerCycle()
	for _, v := range []volume.Volume{clone, root} {
		h.restore(v.ID)
		h.publish(to(v, nodeA))
	}
	h.wantVerified()
}

func TestTrashOfADrainedPoolIsUntouched(t *testing.T) {
	m := newMoving(t)
	m.trash("a", 1)
	entry := m.trashed("a")
	must(t, m.drain(false))
	_, err := m.Trash().Restore(t.Context(), entry)
	for _, err := range []error{err, m.Trash().Discard(t.Context(), entry), m.Trash().List(t.Context()).Err()} {
		wantKind(t, err, fault.Unavailable, "drained")
	}
}

type rootRefused struct{ pool.Host }

func (rootRefused) SetRoot(context.Context, string, zfs.Root) error { return zfs.ErrBadValue }

func TestTrashTakesNoFailedOrEphemeralVolumes(t *testing.T) {
	e := newEnv(t, func(c *controller.Config) { c.Host = rootRefused{c.Host} })
	_, err := e.Create(t.Context(), keptFor7d(request("a", volume.NFS)))
	wantKind(t, err, fault.Invalid)
	r := request("b", volume.ISCSI)
	for _, value := range []string{"7", "1M", "-1h", "true", "", "3651d"} {
		_, err := e.Create(t.Context(), with(r, "keepDeleted", value))
		wantKind(t, err, fault.Invalid, "keepDeleted", "7d")
	}
	must(t, e.Delete(t.Context(), e.create(with(keptFor7d(r), class.ParamEphemeral, "true")).ID))
	e.create(r)
	must(t, e.Delete(t.Context(), e.create(with(r, "keepDeleted", "0")).ID))
	must(t, e.Delete(t.Context(), e.create(with(r, "keepDeleted", "Off")).ID))
	e.wantDatasets()
}

func TestTrashKeepsADamagedVolume(t *testing.T) {
	for property, repaired := range map[string]string{"tarn:size": fmt.Sprint(gib), "tarn:uuid": "0b6e1c527a3d4f199c445d2e8a7f6b10"} {
		e := newEnv(t)
		v := e.create(keptFor7d(request("a", volume.NFS)))
		must(t, errors.Join(e.Pool.Put(parent+"/a", property, "damaged"), e.Delete(t.Context(), v.ID)))
		e.wantTrash("a")
		must(t, e.Pool.Put(e.trashed("a").Dataset, property, repaired))
		e.restore("a")
		e.publish(to(v, nodeA))
	}
}

func TestTrashDoesNotEvictAVolumeWithAChild(t *testing.T) {
	e := newEnv(t)
	e.trash("a", gib)
	must(t, e.Pool.Make(e.trashed("a").Dataset+"/child"))
	e.limitParent(gib + gib/20)
	e.wantTrash("a")
}

// A volume that is received from a backup has the uuid of the deleted original.
func TestTrashDoesNotHideTheKeyOfAReceivedBackup(t *testing.T) {
	e := newEnv(t, withPlugin(t))
	r := keptFor7d(withKey("v", volume.NFS, "relock", "onUnpublish"))
	must(t, e.Delete(t.Context(), e.create(r).ID))
	v := e.create(r)
	must(t, e.Pool.Put(parent+"/v", "tarn:uuid", e.trashed("v").UUID))
	e.publish(to(v, nodeA))
	must(t, e.Unpublish(t.Context(), v.ID, nodeA))
	e.wantKeyLoaded("v", false)
}
