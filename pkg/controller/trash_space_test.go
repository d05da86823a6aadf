package controller_test

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

const mebibyte = 1 << 20

func thickRequest(name, protocol string, bytes int64) provision.CreateRequest {
	return sized(with(request(name, protocol), "thin", "false"), bytes, 0)
}

// fill creates a volume with the given amount of data.
func (e *env) fill(r provision.CreateRequest, bytes int64) volume.Volume {
	e.t.Helper()
	v := e.create(r)
	must(e.t, e.Pool.Write(parent+"/"+r.Name, bytes))
	return v
}

func (e *env) deleteAll(names ...string) {
	e.t.Helper()
	for _, name := range names {
		must(e.t, e.Delete(e.t.Context(), "tank/"+name))
	}
}

func TestTrashIsKeptIfItCannotRestoreTheHeadroom(t *testing.T) {
	e := newEnv(t)
	e.limitParent(100 * mebibyte)
	e.create(thickRequest("reserved", volume.NFS, 92*mebibyte))
	e.trash("small", mebibyte)
	e.wantTrash("small")
}

// Live volumes use more than 90% of the pool, and are about to run out of space.
func TestTrashYieldsBeforeThePoolIsFull(t *testing.T) {
	e := newEnv(t)
	e.limitParent(1000 * mebibyte)
	e.fill(request("live", volume.NFS), 920*mebibyte)
	e.trash("old", 20*mebibyte)
	e.trash("new", 20*mebibyte)
	e.wantTrash("old", "new")
	must(t, e.Pool.Write(parent+"/live", 35*mebibyte))
	e.wantTrash("new")
}

func TestTrashHeadroomIsAtMost100GiB(t *testing.T) {
	e := newEnv(t)
	e.Pool.Resize(4000 * gib)
	e.trash("a", 400*gib)
	e.fill(sized(request("live", volume.NFS), 4000*gib, 0), 3499*gib)
	e.wantTrash("a")
	must(t, e.Pool.Write(parent+"/live", 2*gib))
	e.wantTrash()
}

func TestTrashEvictsOnlyWhatAClaimNeeds(t *testing.T) {
	e := newEnv(t)
	e.limitParent(1000 * mebibyte)
	e.create(thickRequest("reserved", volume.NFS, 650*mebibyte))
	e.trash("older", mebibyte)
	e.trash("large", 200*mebibyte)
	e.trash("newer", mebibyte)
	e.create(thickRequest("claim", volume.NFS, 300*mebibyte))
	e.wantTrash("older", "newer")
}

func TestTrashCountsChainsOfClones(t *testing.T) {
	for name, c := range map[string]struct {
		// chain lists the value of keepDeleted of a volume, its clone, and so on.
		chain    []string
		snapshot bool
	}{
		"a volume and its clone":        {chain: []string{"7d", "7d"}},
		"a tombstone and its clone":     {chain: []string{"0", "7d"}},
		"a tombstone in the middle":     {chain: []string{"7d", "0", "7d"}},
		"a clone of a deleted snapshot": {chain: []string{"7d", "7d"}, snapshot: true},
	} {
		for _, backedUp := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", backedUp), func(t *testing.T) {
				eachProtocol(t, func(t *testing.T, e *env, protocol string) {
					e.limitParent(400 * mebibyte)
					names := []string{"a", "b", "c"}[:len(c.chain)]
					e.fill(with(request("a", protocol), "keepDeleted", c.chain[0]), 200*mebibyte)
					for i, name := range names[1:] {
						source := ofVolume("tank/" + names[i])
						if c.snapshot {
							source = ofSnapshot(e.snapshot("s", source.VolumeID).ID)
						}
						e.create(from(with(request(name, protocol), "keepDeleted", c.chain[i+1]), source))
						if c.snapshot {
							must(t, e.DeleteSnapshot(t.Context(), source.SnapshotID))
						}
						if backedUp {
							must(t, e.Pool.TakeSnapshot(parent+"/"+names[i]+"@backup"))
						}
					}
					e.deleteAll(names...)
					must(t, e.Reconcile(t.Context()))
					if got := e.Reconciler().Last().Pools[0].Trash.FreeableBytes / mebibyte; got != 200 {
						t.Errorf("%d MiB are freeable", got)
					}
					e.create(thickRequest("claim", protocol, 300*mebibyte))
					e.wantDatasets("claim")
				}, func(c *controller.Config) { c.DeleteForeignSnapshots = backedUp })
			})
		}
	}
}

// The hidden snapshot of a live volume can have blocks that only its deleted clone needs.
func TestTrashCountsTheOriginSnapshot(t *testing.T) {
	e := newEnv(t)
	e.limitParent(400 * mebibyte)
	e.create(from(keptFor7d(request("clone", volume.NFS)), ofVolume(e.fill(request("live", volume.NFS), 200*mebibyte).ID)))
	e.deleteAll("clone")
	_, err := e.Create(t.Context(), thickRequest("claim", volume.NFS, 300*mebibyte))
	wantKind(t, err, fault.Exhausted)
	e.wantTrash("clone")
	must(t, e.Pool.Erase(parent+"/live"))
	e.create(thickRequest("claim", volume.NFS, 300*mebibyte))
	e.wantDatasets("claim", "live")
}

func TestTrashKeepsAChainThatIsHeld(t *testing.T) {
	for name, hold := range map[string]func(e *env){
		"a live clone": func(e *env) { e.create(from(request("live", volume.NFS), ofVolume("tank/a"))) },
		"a snapshot":   func(e *env) { e.snapshot("s", "tank/b") },
		"a foreign clone": func(e *env) {
			must(e.t, errors.Join(e.Pool.TakeSnapshot(parent+"/a@x"), e.Pool.MakeClone(parent+"/a@x", "tank/x")))
		},
		"a hold": func(e *env) {
			must(e.t, e.Pool.TakeSnapshot(parent+"/a@x"))
			_, err := e.Pool.HoldSnapshot(parent + "/a@x")
			must(e.t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t, func(c *controller.Config) { c.DeleteForeignSnapshots = true })
			e.limitParent(400 * mebibyte)
			e.fill(keptFor7d(request("a", volume.NFS)), 200*mebibyte)
			e.create(from(keptFor7d(request("b", volume.NFS)), ofVolume("tank/a")))
			hold(e)
			e.deleteAll("a", "b")
			_, err := e.Create(t.Context(), thickRequest("claim", volume.NFS, 300*mebibyte))
			wantKind(t, err, fault.Exhausted)
			e.wantTrash("a", "b")
		})
	}
}

// A snapshot of a thick volume reserves the volume's data a second time.
func TestTrashYieldsToEveryCall(t *testing.T) {
	for name, call := range map[string]func(e *env, protocol string) error{
		"snapshot": func(e *env, _ string) error {
			_, err := e.CreateSnapshot(e.t.Context(), "s", "tank/v", nil)
			return err
		},
		"group": func(e *env, _ string) error {
			_, err := e.CreateGroup(e.t.Context(), "g", []string{"tank/v"}, nil)
			return err
		},
		"clone": func(e *env, protocol string) error {
			_, err := e.Create(e.t.Context(), from(sized(request("c", protocol), 300*mebibyte, 0), ofVolume("tank/v")))
			return err
		},
	} {
		for quota, fits := range map[int64]bool{650 * mebibyte: true, 590 * mebibyte: false} {
			t.Run(fmt.Sprint(name, " ", fits), func(t *testing.T) {
				eachProtocol(t, func(t *testing.T, e *env, protocol string) {
					e.limitParent(quota)
					e.fill(thickRequest("v", protocol, 300*mebibyte), 295*mebibyte)
					e.trash("deleted", 200*mebibyte)
					if err := call(e, protocol); fits {
						must(t, err)
						e.wantTrash()
					} else {
						wantKind(t, err, fault.Exhausted)
						e.wantTrash("deleted")
					}
				})
			})
		}
	}
}

// ZFS refuses to move a dataset while the parent is over its quota.
func TestTrashYieldsToADeletion(t *testing.T) {
	for _, keepDeleted := range []string{"0", "7d"} {
		e := newEnv(t)
		e.limitParent(400 * mebibyte)
		e.snapshot("s", e.create(with(request("v", volume.NFS), "keepDeleted", keepDeleted)).ID)
		e.create(request("live", volume.NFS))
		e.trash("old", 200*mebibyte)
		wantKind(t, e.Pool.Write(parent+"/live", gib/2), syscall.ENOSPC)
		e.deleteAll("v")
		e.wantSnapshots("tank/v@s")
		if _, err := e.Trash().List(t.Context()).Find("v"); (err == nil) != (keepDeleted == "7d") {
			t.Errorf("keepDeleted %s: %v", keepDeleted, err)
		}
	}
}

// raidz is a host on which a zvol reserves twice as much as on a mirror.
type raidz struct{ pool.Host }

func (h raidz) ZvolReservation(ctx context.Context, s zfs.Spec) (int64, error) {
	bytes, err := h.Host.ZvolReservation(ctx, s)
	return 2 * bytes, err
}

func TestTrashAsksZFSForTheReservationOfAZvol(t *testing.T) {
	e := newEnv(t, func(c *controller.Config) { c.Host = raidz{c.Host} })
	e.limitParent(1000 * mebibyte)
	v := e.create(thickRequest("v", volume.ISCSI, 10*mebibyte))
	e.trash("a", 600*mebibyte)
	_, err := e.Create(t.Context(), thickRequest("claim", volume.ISCSI, 600*mebibyte))
	wantKind(t, err, fault.Exhausted)
	_, _, err = e.Expand(t.Context(), provision.ExpandRequest{VolumeID: v.ID, Size: volume.Range{RequiredBytes: 600 * mebibyte}})
	wantKind(t, err, fault.Range)
	e.wantTrash("a")
}

func TestTrashIsKeptForAClaimThatCannotFit(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(e *env)
		request provision.CreateRequest
	}{
		"the parent reserves space": {
			func(e *env) { must(e.t, e.Pool.Put(parent, "refreservation", fmt.Sprint(300*mebibyte))) },
			thickRequest("claim", volume.NFS, 800*mebibyte),
		},
		"a thick clone of a thick volume": {
			func(e *env) { e.fill(thickRequest("v", volume.NFS, 400*mebibyte), 390*mebibyte) },
			from(thickRequest("claim", volume.NFS, 500*mebibyte), ofVolume("tank/v")),
		},
		"a full copy of a thick volume": {
			func(e *env) { e.fill(thickRequest("v", volume.NFS, 400*mebibyte), 390*mebibyte) },
			full(request("claim", volume.NFS), ofVolume("tank/v")),
		},
		"a thick copy": {
			func(e *env) { e.fill(sized(request("v", volume.ISCSI), 400*mebibyte, 0), 390*mebibyte) },
			full(thickRequest("claim", volume.ISCSI, 500*mebibyte), ofVolume("tank/v")),
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t)
			e.limitParent(1000 * mebibyte)
			c.prepare(e)
			e.trash("a", 250*mebibyte)
			e.trash("b", 200*mebibyte)
			_, err := e.Create(t.Context(), c.request)
			wantKind(t, err, fault.Exhausted)
			if got := len(e.Trash().List(t.Context()).Entries); got != 2 {
				t.Errorf("%d volumes are left in the trash", got)
			}
		})
	}
}

// A copy fills the pool for some time before it fails.
func TestTrashIsKeptDuringACopyThatCannotFit(t *testing.T) {
	for data, want := range map[int64]int{600 * mebibyte: 1, 440 * mebibyte: 0} {
		e := newEnv(t)
		e.cfg.ZFS = beforeCopy{e.cfg.ZFS, func(string, zfs.Spec) error {
			err := errors.Join(e.Pool.Make(parent+"/growing"), e.Pool.Write(parent+"/growing", 799*mebibyte-data), e.Reconcile(t.Context()))
			if got := len(e.Trash().List(t.Context()).Entries); got != want || err != nil {
				t.Errorf("a copy of %d bytes leaves %d volumes in the trash: %v", data, got, err)
			}
			return e.Pool.Destroy(t.Context(), parent+"/growing")
		}}
		e.start()
		e.limitParent(1000 * mebibyte)
		e.fill(request("v", volume.NFS), data)
		e.trash("a", 200*mebibyte)
		if _, err := e.Create(t.Context(), full(request("c", volume.NFS), ofVolume("tank/v"))); (err == nil) != (want == 0) {
			t.Errorf("a copy of %d bytes: %v", data, err)
		}
		if want > 0 {
			must(t, e.Reconcile(t.Context()))
			e.deleteAll("c")
			e.limitParent(data + 201*mebibyte)
			e.wantTrash()
		}
	}
}

func TestTrashEvictsADoubtfulVolumeLast(t *testing.T) {
	e := newEnv(t)
	e.trash("doubtful", gib)
	e.trash("newer", gib)
	must(t, e.Pool.Put(e.trashed("doubtful").Dataset, "tarn:deleted", "damaged"))
	e.limitParent(2*gib + gib/10)
	e.wantTrash("doubtful")
}

// refusedDestroy is a pool in which one dataset cannot be destroyed.
type refusedDestroy struct {
	pool.ZFS
	dataset string
}

func (z refusedDestroy) Destroy(ctx context.Context, name string) error {
	if name == z.dataset {
		return errors.New("I/O error")
	}
	return z.ZFS.Destroy(ctx, name)
}

func TestTrashAfterAFailedEviction(t *testing.T) {
	e := newEnv(t)
	e.limitParent(1000 * mebibyte)
	e.trash("stuck", 400*mebibyte)
	e.trash("other", 400*mebibyte)
	e.cfg.ZFS = refusedDestroy{e.cfg.ZFS, e.trashed("stuck").Dataset}
	e.start()
	_, err := e.Create(t.Context(), thickRequest("claim", volume.NFS, 800*mebibyte))
	wantKind(t, err, fault.Unavailable, "I/O error")
	e.wantTrash("stuck", "other")
	e.create(thickRequest("claim", volume.NFS, 450*mebibyte))
	e.wantTrash("stuck")
}

// Only a lack of space may destroy a volume that belongs in the trash.
func TestTrashSurvivesAnyFailedStepOfADeletion(t *testing.T) {
	for _, failure := range []error{errors.New("killed"), zfs.ErrSuspended, zfs.ErrExists, zfs.ErrBadValue} {
		for step := 1; ; step++ {
			e := newEnv(t)
			v := e.create(keptFor7d(request("a", volume.NFS)))
			before := e.Pool.Calls()
			e.Pool.FailNth(step, failure)
			err := e.Delete(t.Context(), v.ID)
			reached := e.Pool.Calls()-before >= step
			e.Pool.Heal()
			if err != nil {
				must(t, e.Delete(t.Context(), v.ID))
			}
			e.wantTrash("a")
			if !reached {
				break
			}
		}
	}
}
