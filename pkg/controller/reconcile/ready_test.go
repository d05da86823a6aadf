package reconcile_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
	"github.com/tarn-csi/tarn/test/poll"
)

// slowSnapshots delays the result of listing the snapshots of the first pool.
type slowSnapshots struct {
	pool.ZFS
	unblock chan struct{}
	err     error
}

func (z *slowSnapshots) Snapshots(ctx context.Context, parent string) ([]zfs.Dataset, error) {
	list, err := z.ZFS.Snapshots(ctx, parent)
	if parent == rig.Parent {
		<-z.unblock
		err = errors.Join(err, z.err)
	}
	return list, err
}

// startSlowly runs a new service until it is ready. Its first listing of snapshots ends with
// listErr when the test calls finish.
func startSlowly(t *testing.T, e *rig.Env, listErr error) (finish func()) {
	t.Helper()
	rig.Must(t, e.Close())
	cfg, slow := e.Config, &slowSnapshots{ZFS: e.Config.ZFS, unblock: make(chan struct{}), err: listErr}
	cfg.ZFS, cfg.Exporters, cfg.Operation = slow, e.Exporters(storage.Quiet()), time.Hour
	s, err := controller.New(cfg)
	rig.Must(t, err)
	e.Service = s
	var running sync.WaitGroup
	running.Go(func() { s.Run(t.Context()) })
	finish = sync.OnceFunc(func() { close(slow.unblock) })
	t.Cleanup(running.Wait)
	t.Cleanup(finish)
	poll.Retry(t, "readiness", s.Ready)
	return finish
}

func TestVolumesAreServedBeforeTheSnapshotsAreListed(t *testing.T) {
	e := rig.New(t)
	kept, revoked := e.MustCreate(rig.Request("kept", volume.ISCSI)), e.MustCreate(rig.Request("revoked", volume.ISCSI))
	e.MustPublish(rig.To(kept, rig.NodeA))
	e.MustPublish(rig.To(revoked, rig.NodeB))
	rig.Must(t, e.Pool.Inherit(t.Context(), rig.Parent+"/revoked", volume.PropNode+"worker-b"))
	startSlowly(t, e, nil)
	e.WantOpened("worker-a")
	e.MustPublish(rig.To(e.MustCreate(rig.From(rig.Request("clone", volume.ISCSI), rig.OfVolume(revoked.ID))), rig.NodeB))
}

func TestTrashYieldsSpaceBeforeTheSnapshotsAreListed(t *testing.T) {
	e := rig.New(t)
	e.Pool.Resize(10 * rig.GiB)
	e.PutInTrash("old", 6*rig.GiB)
	startSlowly(t, e, nil)
	e.MustCreate(rig.With(rig.Sized(rig.Request("new", volume.NFS), 6*rig.GiB, 0), "thin", "false"))
	e.WantDatasets("new")
}

// The index does not yet show that the deleted volume has a snapshot.
func TestSnapshotSurvivesItsVolumesEvictionBeforeTheSnapshotsAreListed(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.With(rig.Request("old", volume.NFS), "keepDeleted", "1h"))
	s := e.MustSnapshot("s", v.ID)
	rig.Must(t, e.Delete(t.Context(), v.ID))
	trashed := e.Trashed("old")
	finish := startSlowly(t, e, nil)
	rig.Must(t, e.Trash().Discard(t.Context(), trashed))
	finish()
	rig.Must(t, second(e.GetSnapshot(t.Context(), s.ID)))
}

func TestCallsWaitForTheFirstListingOfSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := rig.New(t, rig.SecondPool)
		rig.Must(t, errors.Join(e.Pool.Make("tank/other"), e.Reconcile(t.Context())))
		v, gone := e.MustCreate(rig.Request("v", volume.NFS)), e.MustCreate(rig.Request("gone", volume.NFS))
		far := e.MustCreate(rig.With(rig.Request("far", volume.NFS), "pool", "other"))
		kept, ofGone, doomed := e.MustSnapshot("s", v.ID), e.MustSnapshot("t", gone.ID), e.MustSnapshot("u", v.ID)
		group, err1 := e.CreateGroup(t.Context(), "g", []string{v.ID}, nil)
		doomedGroup, err2 := e.CreateGroup(t.Context(), "h", []string{v.ID}, nil)
		rig.Must(t, errors.Join(err1, err2))
		e.PutInTrash("old", 1)
		trashed := e.Trashed("old")
		finish := startSlowly(t, e, nil)

		calls := []struct {
			name string
			want error
			do   func(context.Context) error
		}{
			{"repeat a snapshot", nil, func(ctx context.Context) error { return second(e.CreateSnapshot(ctx, "s", v.ID, nil)) }},
			{"reuse its name in another pool", fault.Exists, func(ctx context.Context) error { return second(e.CreateSnapshot(ctx, "s", far.ID, nil)) }},
			{"reuse a group's name", fault.Exists, func(ctx context.Context) error { return second(e.CreateGroup(ctx, "g", []string{far.ID}, nil)) }},
			{"get a snapshot", nil, func(ctx context.Context) error { return second(e.GetSnapshot(ctx, kept.ID)) }},
			{"get a group", nil, func(ctx context.Context) error { return second(e.GetGroup(ctx, group.ID, idsOf(group))) }},
			{"delete a snapshot", nil, func(ctx context.Context) error { return e.DeleteSnapshot(ctx, doomed.ID) }},
			{"delete a group", nil, func(ctx context.Context) error { return e.DeleteGroup(ctx, doomedGroup.ID, idsOf(doomedGroup)) }},
			{"delete a volume", nil, func(ctx context.Context) error { return e.Delete(ctx, gone.ID) }},
			{"restore from the trash", nil, func(ctx context.Context) error { return second(e.Trash().Restore(ctx, trashed)) }},
			{"clone a snapshot", nil, func(ctx context.Context) error {
				return second(e.Create(ctx, rig.From(rig.Request("clone", volume.NFS), rig.OfSnapshot(kept.ID))))
			}},
		}
		for _, c := range calls {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			if err := c.do(ctx); !errors.Is(err, fault.Unavailable) || !contains(err, "still being listed") {
				t.Errorf("%s until its deadline: %v", c.name, err)
			}
			cancel()
		}
		time.AfterFunc(10*time.Millisecond, finish) // the first call is waiting by then
		for _, c := range calls {
			if err := c.do(t.Context()); !errors.Is(err, c.want) {
				t.Errorf("%s: got %v, want %v", c.name, err, c.want)
			}
		}
		rig.Must(t, second(e.GetSnapshot(t.Context(), ofGone.ID)))
	})
}

func TestFailedListingOfSnapshotsEndsTheWait(t *testing.T) {
	e := rig.New(t)
	s := e.MustSnapshot("s", e.MustCreate(rig.Request("v", volume.NFS)).ID)
	startSlowly(t, e, errors.New("broken"))()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	rig.WantKind(t, e.DeleteSnapshot(ctx, s.ID), fault.Unavailable, "have not been read")
}

func second[T any](_ T, err error) error { return err }

func idsOf(g volume.Group) (ids []string) {
	for _, s := range g.Snapshots {
		ids = append(ids, s.ID)
	}
	return ids
}
