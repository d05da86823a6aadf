package snapshot_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/snapshot"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// A retry returns the original result, regardless of later changes.
func TestCreateSnapshotAgain(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		before := time.Now()
		v := e.MustCreate(rig.Request("v", protocol))
		first := e.MustSnapshot("s", v.ID)
		if first.ID != "tank/v@s" || first.VolumeID != "tank/v" || first.SizeBytes != rig.GiB || first.Created.Before(before.Add(-time.Second)) || first.Created.After(time.Now()) {
			t.Errorf("the snapshot is %+v", first)
		}
		same := func(when string) {
			t.Helper()
			if diff := cmp.Diff(first, e.MustSnapshot("s", v.ID)); diff != "" {
				t.Errorf("%s the answer differs:\n%s", when, diff)
			}
			n, err := e.GetSnapshot(t.Context(), first.ID)
			rig.Must(t, err)
			if diff := cmp.Diff(first, n); diff != "" {
				t.Errorf("%s GetSnapshot differs:\n%s", when, diff)
			}
			e.WantSnapshots("tank/v@s")
		}
		same("at once")
		size := "refquota"
		if protocol == volume.ISCSI {
			size = "volsize"
		}
		rig.Must(t, e.Pool.Put(rig.Parent+"/v", size, fmt.Sprint(2*rig.GiB)))
		same("after the volume grew")
		e.Start()
		same("after a restart")
		rig.Must(t, e.Delete(t.Context(), v.ID))
		same("after the volume was deleted")
		e.Start()
		same("after a restart with a tombstone")
	})
}

func TestCreateSnapshotRefusals(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", "nfs"))
	e.MustCreate(rig.Request("w", "nfs"))
	e.MustSnapshot("s", v.ID)
	rig.Must(t, e.Pool.Make(rig.Parent+"/foreign"))
	rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/v@backup"))
	before := e.Datasets()
	for _, c := range []struct {
		name, volume string
		parameters   map[string]string
		kind         error
		says         string
	}{
		{"", v.ID, nil, fault.Invalid, "name"},
		{"t", "", nil, fault.Invalid, "volume ID"},
		{"t", "tank/none", nil, fault.NotFound, "tank/none"},
		{"t", "other/v", nil, fault.NotFound, "other"},
		{"t", "tank/foreign", nil, fault.NotFound, "not created by this driver"},
		{"t", "tank/v@s", nil, fault.NotFound, "POOL/NAME"},
		{"t", v.ID, map[string]string{"colour": "blue"}, fault.Invalid, "colour"},
		{"s", "tank/w", nil, fault.Exists, "exists for another volume: choose"},
		{"backup", v.ID, nil, fault.Exists, "not created by this driver"},
		{strings.Repeat("n", 9000), v.ID, nil, fault.Invalid, "too long"},
	} {
		_, err := e.CreateSnapshot(t.Context(), c.name, c.volume, c.parameters)
		rig.WantKind(t, err, c.kind, c.says)
	}
	e.WantDatasets(before...)
	_, err := e.CreateSnapshot(t.Context(), "meta", v.ID, map[string]string{"csi.storage.k8s.io/volumesnapshot/name": "x"})
	rig.Must(t, err)
}

// The name of a snapshot is free once it is deleted, for every volume.
func TestSnapshotNamesAreReused(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		e.MustCreate(rig.Request("v", protocol))
		e.MustCreate(rig.Request("w", protocol))
		first := e.MustSnapshot("s", "tank/v")
		for range 2 {
			rig.Must(t, e.DeleteSnapshot(t.Context(), first.ID))
			e.WantSnapshots()
			second := e.MustSnapshot("s", "tank/w")
			rig.Must(t, e.DeleteSnapshot(t.Context(), second.ID))
			first = e.MustSnapshot("s", "tank/v")
		}
		e.WantSnapshots("tank/v@s")
		e.WantDatasets("v", "v@s", "w")
	})
}

// A snapshot keeps its id after its volume is deleted, and the tombstone is destroyed with
// the snapshot. A new volume with the same name is unaffected.
func TestTombstone(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.Request("v", protocol))
		old := e.MustSnapshot("s", v.ID)
		e.MustSnapshot("t", v.ID)
		rig.Must(t, e.Delete(t.Context(), v.ID))
		rig.Must(t, e.Delete(t.Context(), v.ID))
		e.WantSnapshots("tank/v@s", "tank/v@t")
		if list, _, err := e.List(t.Context(), 0, ""); err != nil || len(list) != 0 {
			t.Errorf("volumes are %v, %v", list, err)
		}
		e.MustCreate(rig.Request("v", protocol))
		_, err := e.CreateSnapshot(t.Context(), "s", v.ID, nil)
		rig.WantKind(t, err, fault.Exists, "deleted volume of the same name")
		e.MustSnapshot("u", v.ID)
		e.WantSnapshots("tank/v@s", "tank/v@t", "tank/v@u")
		if got := e.SnapshotIDs(snapshot.Filter{VolumeID: "tank/v"}); len(got) != 3 {
			t.Errorf("snapshots of the id are %q", got)
		}
		rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/v@t"))
		n, err := e.GetSnapshot(t.Context(), old.ID)
		rig.Must(t, err)
		if diff := cmp.Diff(old, n); diff != "" {
			t.Errorf("the old snapshot differs:\n%s", diff)
		}
		rig.Must(t, e.DeleteSnapshot(t.Context(), old.ID))
		e.WantDatasets("v", "v@u")
		e.MustSnapshot("s", v.ID) // its name is free
		rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/v@s"))
		// The second volume also becomes a tombstone.
		rig.Must(t, e.Delete(t.Context(), v.ID))
		e.Start()
		rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/v@u"))
		e.WantDatasets()
	})
}

// C55 for snapshots: ids that the driver cannot have issued are never looked up.
func TestOddSnapshotIDs(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", "nfs"))
	e.MustSnapshot("s", v.ID)
	e.MustSnapshot("t", v.ID)
	before := e.Pool.Names()
	for _, id := range []string{
		"tank/v", "tank/v@", "@s", "tank/v@s@t", "tank/v@s,t", "tank/v@s%t", "tank/v@%", "tank/v@.s", "tank/v@-r", "tank/../csi/v@s", "other/v@s",
		"tank/v@" + strings.Repeat("s", 49), "tank/none@s", "tank/v@none", "tank/.tombstones@s", "tank/group/s", "tank/v@s\x00",
	} {
		if err := e.DeleteSnapshot(t.Context(), id); err != nil {
			t.Errorf("delete %q: %v", id, err)
		}
		_, err := e.GetSnapshot(t.Context(), id)
		rig.WantKind(t, err, fault.NotFound)
		if got := e.SnapshotIDs(snapshot.Filter{SnapshotID: id}); len(got) != 0 {
			t.Errorf("%q lists %q", id, got)
		}
	}
	if diff := cmp.Diff(before, e.Pool.Names()); diff != "" {
		t.Errorf("the pool differs:\n%s", diff)
	}
	rig.WantKind(t, e.DeleteSnapshot(t.Context(), ""), fault.Invalid)
}

func TestListSnapshots(t *testing.T) {
	e := rig.New(t)
	for _, v := range []string{"a", "b"} {
		e.MustCreate(rig.Request(v, "nfs"))
		for _, s := range []string{"2", "1"} {
			e.MustSnapshot(v+s, "tank/"+v)
		}
	}
	page := func(limit int, token string) (got, next string) {
		list, next, err := e.ListSnapshots(t.Context(), snapshot.Filter{}, limit, token)
		rig.Must(t, err)
		for _, n := range list {
			got += n.ID[len("tank/a@"):] + " "
		}
		return got, next
	}
	for _, c := range []struct {
		limit             int
		token, want, next string
	}{
		{0, "", "a1 a2 b1 b2 ", ""}, {4, "", "a1 a2 b1 b2 ", ""}, {3, "", "a1 a2 b1 ", "tank/b@b1"}, {2, "tank/a@a2", "b1 b2 ", ""},
		{1, "tank/a@a1", "a2 ", "tank/a@a2"}, {1, "tank/a@a1z", "a2 ", "tank/a@a2"}, {1, "tank/b@b2", "", ""},
	} {
		if got, next := page(c.limit, c.token); got != c.want || next != c.next {
			t.Errorf("%d from %q: %q, next %q", c.limit, c.token, got, next)
		}
	}
	for _, c := range []struct {
		f    snapshot.Filter
		want string
	}{
		{snapshot.Filter{VolumeID: "tank/a"}, "tank/a@a1 tank/a@a2"},
		{snapshot.Filter{VolumeID: "tank/none"}, ""},
		{snapshot.Filter{VolumeID: "other/a"}, ""},
		{snapshot.Filter{SnapshotID: "tank/a@a1"}, "tank/a@a1"},
		{snapshot.Filter{SnapshotID: "tank/a@a1", VolumeID: "tank/a"}, "tank/a@a1"},
		{snapshot.Filter{SnapshotID: "tank/a@a1", VolumeID: "tank/b"}, ""},
	} {
		if got := strings.Join(e.SnapshotIDs(c.f), " "); got != c.want {
			t.Errorf("%+v: %q", c.f, got)
		}
	}
	for _, token := range []string{"x", "tank/a", "other/a@a1"} {
		_, _, err := e.ListSnapshots(t.Context(), snapshot.Filter{}, 0, token)
		rig.WantKind(t, err, fault.Aborted)
	}
	_, _, err := e.ListSnapshots(t.Context(), snapshot.Filter{}, -1, "")
	rig.WantKind(t, err, fault.Invalid)
}

// The snapshots of an unavailable pool must not be reported as deleted.
func TestSnapshotsOfAClosedPool(t *testing.T) {
	e := rig.New(t, rig.SecondPool)
	e.MustCreate(rig.Request("v", "nfs"))
	for _, err := range []error{
		e.DeleteSnapshot(t.Context(), "other/v@s"),
		func() error { _, err := e.GetSnapshot(t.Context(), "other/v@s"); return err }(),
		func() error { _, err := e.CreateSnapshot(t.Context(), "s", "other/v", nil); return err }(),
		func() error {
			_, _, err := e.ListSnapshots(t.Context(), snapshot.Filter{}, 0, "")
			return err
		}(),
	} {
		rig.WantKind(t, err, fault.Unavailable, "other")
	}
	e.MustSnapshot("s", "tank/v") // the unavailable pool does not block this call
}

// A pool whose snapshots could not be listed yet is open, and its snapshots are
// not known.
func TestSnapshotsBeforeTheFirstListing(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("v", "nfs"))
	e.MustSnapshot("s", "tank/v")
	rig.Must(t, e.Delete(t.Context(), "tank/v"))
	e.Config.ZFS = unlisted{e.Config.ZFS}
	e.Start()
	_, err := e.GetSnapshot(t.Context(), "tank/v@s")
	rig.WantKind(t, err, fault.Unavailable)
	rig.WantKind(t, e.DeleteSnapshot(t.Context(), "tank/v@s"), fault.Unavailable)
	e.MustCreate(rig.Request("w", "nfs"))
}

// unlisted cannot list snapshots.
type unlisted struct{ pool.ZFS }

func (unlisted) Snapshots(context.Context, string) ([]zfs.Dataset, error) {
	return nil, errors.New("the listing failed")
}

// The index keeps the creations and deletions that happen during a listing.
func TestSnapshotsWhileThePoolIsListed(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("v", "nfs"))
	e.MustCreate(rig.Request("w", "nfs"))
	e.MustSnapshot("old", "tank/v")
	unblock, entered := make(chan struct{}), make(chan struct{}, 64)
	e.Config.ZFS = &rig.BlockingZFS{ZFS: e.Config.ZFS, Verb: "none", Unblock: unblock, Entered: entered}
	e.Start()
	e.Config.ZFS.(*rig.BlockingZFS).Verb = "snapshots"
	done := make(chan error, 1)
	go func() { done <- e.Reconcile(t.Context()) }()
	<-entered
	e.MustSnapshot("new", "tank/v")
	rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/v@old"))
	rig.Must(t, e.Delete(t.Context(), "tank/v"))
	close(unblock)
	rig.Must(t, <-done)
	// The index alone knows where the tombstone is.
	if n, err := e.GetSnapshot(t.Context(), "tank/v@new"); err != nil || n.ID == "" {
		t.Errorf("the new snapshot: %v", err)
	}
	e.MustSnapshot("old", "tank/w")
	rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/v@new"))
	e.WantDatasets("w", "w@old")
}

// A snapshot that was destroyed by hand does not block later calls.
func TestSnapshotsDestroyedByHand(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("v", "nfs"))
	e.MustCreate(rig.Request("w", "nfs"))
	e.MustSnapshot("s", "tank/v")
	rig.Must(t, e.Pool.Destroy(t.Context(), rig.Parent+"/v@s"))
	_, err := e.GetSnapshot(t.Context(), "tank/v@s")
	rig.WantKind(t, err, fault.NotFound)
	e.MustSnapshot("s", "tank/w")
	e.WantSnapshots("tank/w@s")
	rig.Must(t, e.Pool.Destroy(t.Context(), rig.Parent+"/w@s"))
	e.MustSnapshot("s", "tank/w")
	rig.Must(t, e.Pool.Destroy(t.Context(), rig.Parent+"/w@s"))
	rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/w@s"))
}

// A snapshot with invalid properties can be deleted.
func TestBrokenSnapshot(t *testing.T) {
	for _, property := range []string{"tarn:size", "tarn:created", "tarn:group"} {
		t.Run(property, func(t *testing.T) {
			e := rig.New(t)
			e.MustCreate(rig.Request("v", "nfs"))
			n := e.MustSnapshot("s", "tank/v")
			rig.Must(t, e.Pool.Put(rig.Parent+"/v@s", property, "{"))
			_, err := e.GetSnapshot(t.Context(), n.ID)
			rig.WantKind(t, err, fault.Precondition, property)
			_, err = e.CreateSnapshot(t.Context(), "s", "tank/v", nil)
			rig.WantKind(t, err, fault.Precondition, property)
			rig.Must(t, e.Reconcile(t.Context()))
			e.WantSnapshots(n.ID)
			rig.Must(t, e.DeleteSnapshot(t.Context(), n.ID))
			e.WantDatasets("v")
		})
	}
}

// The number of commands per call does not depend on the number of snapshots.
func TestSnapshotBudgets(t *testing.T) {
	for _, others := range []int{0, 100} {
		e := rig.New(t)
		v := e.MustCreate(rig.Request("v", "nfs"))
		for i := range others {
			e.MustSnapshot(fmt.Sprint("other", i), v.ID)
		}
		ctx := t.Context()
		e.WantCommands("CreateSnapshot", 2, func() { e.MustSnapshot("s", v.ID) })
		e.WantCommands("CreateSnapshot again", 1, func() { e.MustSnapshot("s", v.ID) })
		e.WantCommands("GetSnapshot", 1, func() { _, err := e.GetSnapshot(ctx, "tank/v@s"); rig.Must(t, err) })
		e.WantCommands("ListSnapshots", 1, func() { e.SnapshotIDs(snapshot.Filter{}) })
		e.WantCommands("ListSnapshots of one", 1, func() { e.SnapshotIDs(snapshot.Filter{SnapshotID: "tank/v@s"}) })
		e.WantCommands("DeleteSnapshot", 2, func() { rig.Must(t, e.DeleteSnapshot(ctx, "tank/v@s")) })
		for i := range others {
			rig.Must(t, e.DeleteSnapshot(ctx, fmt.Sprint("tank/v@other", i)))
		}
		w := e.MustCreate(rig.Request("w", "nfs"))
		for _, id := range []string{v.ID, w.ID} {
			e.MustSnapshot(id[len("tank/"):]+"s", id)
			if id == w.ID {
				e.WantCommands("DeleteVolume with a snapshot", 3, func() { rig.Must(t, e.Delete(ctx, id)) })
			} else {
				rig.Must(t, e.Delete(ctx, id)) // makes .tombstones
			}
		}
		e.WantCommands("DeleteSnapshot, the last of a tombstone", 3, func() { rig.Must(t, e.DeleteSnapshot(ctx, "tank/w@ws")) })
		rig.Must(t, e.DeleteSnapshot(ctx, "tank/v@vs"))
		e.WantDatasets()
	}
}

// A snapshot of a thick volume needs additional space to keep the reservation.
func TestSnapshotWithoutSpace(t *testing.T) {
	e := rig.New(t)
	r := rig.With(rig.Request("v", "nfs"), "thin", "false")
	n, _, _, err := e.Capacity(t.Context(), nil, nil)
	rig.Must(t, err)
	r.Size.RequiredBytes = n / 3 * 2
	v := e.MustCreate(r)
	rig.Must(t, e.Pool.Write(rig.Parent+"/v", n/2))
	_, err = e.CreateSnapshot(t.Context(), "s", v.ID, nil)
	rig.WantKind(t, err, fault.Exhausted)
	e.WantDatasets("v")
}

func TestSnapshotsInterruptedAtEachStep(t *testing.T) {
	del := func(id string) func(*rig.Env, string) (any, error) {
		return func(e *rig.Env, _ string) (any, error) { return nil, e.DeleteSnapshot(e.T.Context(), id) }
	}
	rig.InterruptAtEachStep(t, []rig.Step{
		{Name: "create volume", Call: func(e *rig.Env, protocol string) (any, error) {
			return e.Create(e.T.Context(), rig.Request("v", protocol))
		}},
		{Name: "create snapshot", Call: func(e *rig.Env, _ string) (any, error) { return e.CreateSnapshot(e.T.Context(), "s", "tank/v", nil) }},
		{Name: "create another", Call: func(e *rig.Env, _ string) (any, error) { return e.CreateSnapshot(e.T.Context(), "t", "tank/v", nil) }},
		{Name: "delete a snapshot", Call: del("tank/v@t")},
		{Name: "delete the volume", Call: func(e *rig.Env, _ string) (any, error) { return nil, e.Delete(e.T.Context(), "tank/v") }},
		{Name: "list", Call: func(e *rig.Env, _ string) (any, error) {
			list, _, err := e.ListSnapshots(e.T.Context(), snapshot.Filter{}, 0, "")
			return list, err
		}},
		{Name: "delete the last snapshot", Call: del("tank/v@s")},
	})
}
