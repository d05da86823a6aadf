package trash_test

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
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func thickRequest(name, protocol string, bytes int64) provision.CreateRequest {
	return rig.Sized(rig.With(rig.Request(name, protocol), "thin", "false"), bytes, 0)
}

func TestTrashIsKeptIfItCannotRestoreTheHeadroom(t *testing.T) {
	e := rig.New(t)
	limitParent(e, 100*rig.MiB)
	e.MustCreate(thickRequest("reserved", volume.NFS, 92*rig.MiB))
	e.PutInTrash("small", rig.MiB)
	e.WantTrash("small")
}

// Live volumes use more than 90% of the pool, and are about to run out of space.
func TestTrashYieldsBeforeThePoolIsFull(t *testing.T) {
	e := rig.New(t)
	limitParent(e, 1000*rig.MiB)
	e.Fill(rig.Request("live", volume.NFS), 920*rig.MiB)
	e.PutInTrash("old", 20*rig.MiB)
	e.PutInTrash("new", 20*rig.MiB)
	e.WantTrash("old", "new")
	rig.Must(t, e.Pool.Write(rig.Parent+"/live", 35*rig.MiB))
	e.WantTrash("new")
}

func TestTrashHeadroomIsAtMost100GiB(t *testing.T) {
	e := rig.New(t)
	e.Pool.Resize(4000 * rig.GiB)
	e.PutInTrash("a", 400*rig.GiB)
	e.Fill(rig.Sized(rig.Request("live", volume.NFS), 4000*rig.GiB, 0), 3499*rig.GiB)
	e.WantTrash("a")
	rig.Must(t, e.Pool.Write(rig.Parent+"/live", 2*rig.GiB))
	e.WantTrash()
}

func TestTrashEvictsOnlyWhatAClaimNeeds(t *testing.T) {
	e := rig.New(t)
	limitParent(e, 1000*rig.MiB)
	e.MustCreate(thickRequest("reserved", volume.NFS, 650*rig.MiB))
	e.PutInTrash("older", rig.MiB)
	e.PutInTrash("large", 200*rig.MiB)
	e.PutInTrash("newer", rig.MiB)
	e.MustCreate(thickRequest("claim", volume.NFS, 300*rig.MiB))
	e.WantTrash("older", "newer")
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
				rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
					limitParent(e, 400*rig.MiB)
					names := []string{"a", "b", "c"}[:len(c.chain)]
					e.Fill(rig.With(rig.Request("a", protocol), "keepDeleted", c.chain[0]), 200*rig.MiB)
					for i, name := range names[1:] {
						source := rig.OfVolume("tank/" + names[i])
						if c.snapshot {
							source = rig.OfSnapshot(e.MustSnapshot("s", source.VolumeID).ID)
						}
						e.MustCreate(rig.From(rig.With(rig.Request(name, protocol), "keepDeleted", c.chain[i+1]), source))
						if c.snapshot {
							rig.Must(t, e.DeleteSnapshot(t.Context(), source.SnapshotID))
						}
						if backedUp {
							rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/"+names[i]+"@backup"))
						}
					}
					e.DeleteAll(names...)
					rig.Must(t, e.Reconcile(t.Context()))
					if got := e.Reconciler().Last().Pools[0].Trash.FreeableBytes / rig.MiB; got != 200 {
						t.Errorf("%d MiB are freeable", got)
					}
					e.MustCreate(thickRequest("claim", protocol, 300*rig.MiB))
					e.WantDatasets("claim")
				}, func(c *controller.Config) { c.DeleteForeignSnapshots = backedUp })
			})
		}
	}
}

// The hidden snapshot of a live volume can have blocks that only its deleted clone needs.
func TestTrashCountsTheOriginSnapshot(t *testing.T) {
	e := rig.New(t)
	limitParent(e, 400*rig.MiB)
	e.MustCreate(rig.From(rig.KeptFor7d(rig.Request("clone", volume.NFS)), rig.OfVolume(e.Fill(rig.Request("live", volume.NFS), 200*rig.MiB).ID)))
	e.DeleteAll("clone")
	_, err := e.Create(t.Context(), thickRequest("claim", volume.NFS, 300*rig.MiB))
	rig.WantKind(t, err, fault.Exhausted)
	e.WantTrash("clone")
	rig.Must(t, e.Pool.Erase(rig.Parent+"/live"))
	e.MustCreate(thickRequest("claim", volume.NFS, 300*rig.MiB))
	e.WantDatasets("claim", "live")
}

func TestTrashKeepsAChainThatIsHeld(t *testing.T) {
	for name, hold := range map[string]func(e *rig.Env){
		"a live clone": func(e *rig.Env) { e.MustCreate(rig.From(rig.Request("live", volume.NFS), rig.OfVolume("tank/a"))) },
		"a snapshot":   func(e *rig.Env) { e.MustSnapshot("s", "tank/b") },
		"a foreign clone": func(e *rig.Env) {
			rig.Must(e.T, errors.Join(e.Pool.TakeSnapshot(rig.Parent+"/a@x"), e.Pool.MakeClone(rig.Parent+"/a@x", "tank/x")))
		},
		"a hold": func(e *rig.Env) {
			rig.Must(e.T, e.Pool.TakeSnapshot(rig.Parent+"/a@x"))
			_, err := e.Pool.HoldSnapshot(rig.Parent + "/a@x")
			rig.Must(e.T, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := rig.New(t, func(c *controller.Config) { c.DeleteForeignSnapshots = true })
			limitParent(e, 400*rig.MiB)
			e.Fill(rig.KeptFor7d(rig.Request("a", volume.NFS)), 200*rig.MiB)
			e.MustCreate(rig.From(rig.KeptFor7d(rig.Request("b", volume.NFS)), rig.OfVolume("tank/a")))
			hold(e)
			e.DeleteAll("a", "b")
			_, err := e.Create(t.Context(), thickRequest("claim", volume.NFS, 300*rig.MiB))
			rig.WantKind(t, err, fault.Exhausted)
			e.WantTrash("a", "b")
		})
	}
}

// A snapshot of a thick volume reserves the volume's data a second time.
func TestTrashYieldsToEveryCall(t *testing.T) {
	for name, call := range map[string]func(e *rig.Env, protocol string) error{
		"snapshot": func(e *rig.Env, _ string) error {
			_, err := e.CreateSnapshot(e.T.Context(), "s", "tank/v", nil)
			return err
		},
		"group": func(e *rig.Env, _ string) error {
			_, err := e.CreateGroup(e.T.Context(), "g", []string{"tank/v"}, nil)
			return err
		},
		"clone": func(e *rig.Env, protocol string) error {
			_, err := e.Create(e.T.Context(), rig.From(rig.Sized(rig.Request("c", protocol), 300*rig.MiB, 0), rig.OfVolume("tank/v")))
			return err
		},
	} {
		for quota, fits := range map[int64]bool{650 * rig.MiB: true, 590 * rig.MiB: false} {
			t.Run(fmt.Sprint(name, " ", fits), func(t *testing.T) {
				rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
					limitParent(e, quota)
					e.Fill(thickRequest("v", protocol, 300*rig.MiB), 295*rig.MiB)
					e.PutInTrash("deleted", 200*rig.MiB)
					if err := call(e, protocol); fits {
						rig.Must(t, err)
						e.WantTrash()
					} else {
						rig.WantKind(t, err, fault.Exhausted)
						e.WantTrash("deleted")
					}
				})
			})
		}
	}
}

// ZFS refuses to move a dataset while the parent is over its quota.
func TestTrashYieldsToADeletion(t *testing.T) {
	for _, keepDeleted := range []string{"0", "7d"} {
		e := rig.New(t)
		limitParent(e, 400*rig.MiB)
		e.MustSnapshot("s", e.MustCreate(rig.With(rig.Request("v", volume.NFS), "keepDeleted", keepDeleted)).ID)
		e.MustCreate(rig.Request("live", volume.NFS))
		e.PutInTrash("old", 200*rig.MiB)
		rig.WantKind(t, e.Pool.Write(rig.Parent+"/live", rig.GiB/2), syscall.ENOSPC)
		e.DeleteAll("v")
		e.WantSnapshots("tank/v@s")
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
	e := rig.New(t, func(c *controller.Config) { c.Host = raidz{c.Host} })
	limitParent(e, 1000*rig.MiB)
	v := e.MustCreate(thickRequest("v", volume.ISCSI, 10*rig.MiB))
	e.PutInTrash("a", 600*rig.MiB)
	_, err := e.Create(t.Context(), thickRequest("claim", volume.ISCSI, 600*rig.MiB))
	rig.WantKind(t, err, fault.Exhausted)
	_, _, err = e.Expand(t.Context(), provision.ExpandRequest{VolumeID: v.ID, Size: volume.Range{RequiredBytes: 600 * rig.MiB}})
	rig.WantKind(t, err, fault.Range)
	e.WantTrash("a")
}

func TestTrashIsKeptForAClaimThatCannotFit(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(e *rig.Env)
		request provision.CreateRequest
	}{
		"the parent reserves space": {
			func(e *rig.Env) { rig.Must(e.T, e.Pool.Put(rig.Parent, "refreservation", fmt.Sprint(300*rig.MiB))) },
			thickRequest("claim", volume.NFS, 800*rig.MiB),
		},
		"a thick clone of a thick volume": {
			func(e *rig.Env) { e.Fill(thickRequest("v", volume.NFS, 400*rig.MiB), 390*rig.MiB) },
			rig.From(thickRequest("claim", volume.NFS, 500*rig.MiB), rig.OfVolume("tank/v")),
		},
		"a full copy of a thick volume": {
			func(e *rig.Env) { e.Fill(thickRequest("v", volume.NFS, 400*rig.MiB), 390*rig.MiB) },
			rig.FullCopy(rig.Request("claim", volume.NFS), rig.OfVolume("tank/v")),
		},
		"a thick copy": {
			func(e *rig.Env) { e.Fill(rig.Sized(rig.Request("v", volume.ISCSI), 400*rig.MiB, 0), 390*rig.MiB) },
			rig.FullCopy(thickRequest("claim", volume.ISCSI, 500*rig.MiB), rig.OfVolume("tank/v")),
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := rig.New(t)
			limitParent(e, 1000*rig.MiB)
			c.prepare(e)
			e.PutInTrash("a", 250*rig.MiB)
			e.PutInTrash("b", 200*rig.MiB)
			_, err := e.Create(t.Context(), c.request)
			rig.WantKind(t, err, fault.Exhausted)
			if got := len(e.Trash().List(t.Context()).Entries); got != 2 {
				t.Errorf("%d volumes are left in the trash", got)
			}
		})
	}
}

// A copy fills the pool for some time before it fails.
func TestTrashIsKeptDuringACopyThatCannotFit(t *testing.T) {
	for data, want := range map[int64]int{600 * rig.MiB: 1, 440 * rig.MiB: 0} {
		e := rig.New(t)
		e.Config.ZFS = rig.BeforeCopy{ZFS: e.Config.ZFS, Hook: func(string, zfs.Spec) error {
			err := errors.Join(e.Pool.Make(rig.Parent+"/growing"), e.Pool.Write(rig.Parent+"/growing", 799*rig.MiB-data), e.Reconcile(t.Context()))
			if got := len(e.Trash().List(t.Context()).Entries); got != want || err != nil {
				t.Errorf("a copy of %d bytes leaves %d volumes in the trash: %v", data, got, err)
			}
			return e.Pool.Destroy(t.Context(), rig.Parent+"/growing")
		}}
		e.Start()
		limitParent(e, 1000*rig.MiB)
		e.Fill(rig.Request("v", volume.NFS), data)
		e.PutInTrash("a", 200*rig.MiB)
		if _, err := e.Create(t.Context(), rig.FullCopy(rig.Request("c", volume.NFS), rig.OfVolume("tank/v"))); (err == nil) != (want == 0) {
			t.Errorf("a copy of %d bytes: %v", data, err)
		}
		if want > 0 {
			rig.Must(t, e.Reconcile(t.Context()))
			e.DeleteAll("c")
			limitParent(e, data+201*rig.MiB)
			e.WantTrash()
		}
	}
}

func TestTrashEvictsADoubtfulVolumeLast(t *testing.T) {
	e := rig.New(t)
	e.PutInTrash("doubtful", rig.GiB)
	e.PutInTrash("newer", rig.GiB)
	rig.Must(t, e.Pool.Put(e.Trashed("doubtful").Dataset, "tarn:deleted", "damaged"))
	limitParent(e, 2*rig.GiB+rig.GiB/10)
	e.WantTrash("doubtful")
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
	e := rig.New(t)
	limitParent(e, 1000*rig.MiB)
	e.PutInTrash("stuck", 400*rig.MiB)
	e.PutInTrash("other", 400*rig.MiB)
	e.Config.ZFS = refusedDestroy{e.Config.ZFS, e.Trashed("stuck").Dataset}
	e.Start()
	_, err := e.Create(t.Context(), thickRequest("claim", volume.NFS, 800*rig.MiB))
	rig.WantKind(t, err, fault.Unavailable, "I/O error")
	e.WantTrash("stuck", "other")
	e.MustCreate(thickRequest("claim", volume.NFS, 450*rig.MiB))
	e.WantTrash("stuck")
}

// Only a lack of space may destroy a volume that belongs in the trash.
func TestTrashSurvivesAnyFailedStepOfADeletion(t *testing.T) {
	for _, failure := range []error{errors.New("killed"), zfs.ErrSuspended, zfs.ErrExists, zfs.ErrBadValue} {
		for step := 1; ; step++ {
			e := rig.New(t)
			v := e.MustCreate(rig.KeptFor7d(rig.Request("a", volume.NFS)))
			before := e.Pool.Calls()
			e.Pool.FailNth(step, failure)
			err := e.Delete(t.Context(), v.ID)
			reached := e.Pool.Calls()-before >= step
			e.Pool.Heal()
			if err != nil {
				rig.Must(t, e.Delete(t.Context(), v.ID))
			}
			e.WantTrash("a")
			if !reached {
				break
			}
		}
	}
}
