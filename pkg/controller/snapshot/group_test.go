package snapshot_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/snapshot"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func mustGroup(e *rig.Env, name string, volumes ...string) volume.Group {
	e.T.Helper()
	g, err := e.CreateGroup(e.T.Context(), name, volumes, nil)
	rig.Must(e.T, err)
	return g
}

// ids returns the ids of a group's members.
func ids(g volume.Group) []string {
	var list []string
	for _, n := range g.Snapshots {
		list = append(list, n.ID)
	}
	return list
}

// A group is created atomically and idempotently, and is deleted as a whole.
func TestGroup(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		e.MustCreate(rig.Request("v", protocol))
		e.MustCreate(rig.Sized(rig.Request("w", protocol), 2*rig.GiB, 0))
		first := mustGroup(e, "g", "tank/w", "tank/v")
		if first.ID != "tank/group/g" || len(first.Snapshots) != 2 {
			t.Fatalf("the group is %+v", first)
		}
		for i, want := range []struct {
			volume string
			bytes  int64
		}{{"tank/v", rig.GiB}, {"tank/w", 2 * rig.GiB}} {
			n := first.Snapshots[i]
			if n.VolumeID != want.volume || n.SizeBytes != want.bytes || n.GroupID != first.ID || !n.Created.Equal(first.Created) || !strings.HasPrefix(n.ID, want.volume+"@") {
				t.Errorf("member %d is %+v", i, n)
			}
		}
		same := func(when string) {
			t.Helper()
			if diff := cmp.Diff(first, mustGroup(e, "g", "tank/v", "tank/w")); diff != "" {
				t.Errorf("%s the answer differs:\n%s", when, diff)
			}
			g, err := e.GetGroup(t.Context(), first.ID, ids(first))
			rig.Must(t, err)
			if diff := cmp.Diff(first, g); diff != "" {
				t.Errorf("%s GetGroup differs:\n%s", when, diff)
			}
			list, _, err := e.ListSnapshots(t.Context(), snapshot.Filter{}, 0, "")
			rig.Must(t, err)
			if diff := cmp.Diff(first.Snapshots, list); diff != "" {
				t.Errorf("%s the listing differs:\n%s", when, diff)
			}
		}
		same("at once")
		e.Start()
		same("after a restart")
		rig.Must(t, e.Delete(t.Context(), "tank/v"))
		same("with a tombstone")
		e.Start()
		same("with a tombstone, and after a restart")

		// A member can be restored like any snapshot, but cannot be deleted separately.
		e.MustCreate(rig.From(rig.Request("c", protocol), rig.OfSnapshot(first.Snapshots[0].ID)))
		rig.WantKind(t, e.DeleteSnapshot(t.Context(), first.Snapshots[0].ID), fault.Invalid, first.ID)
		rig.Must(t, e.DeleteGroup(t.Context(), first.ID, ids(first)))
		rig.Must(t, e.DeleteGroup(t.Context(), first.ID, ids(first)))
		e.WantSnapshots()
		_, err := e.GetGroup(t.Context(), first.ID, nil)
		rig.WantKind(t, err, fault.NotFound)
		rig.Must(t, e.Delete(t.Context(), "tank/c"))
		rig.Must(t, e.Delete(t.Context(), "tank/w"))
		e.WantDatasets()
	})
}

func TestGroupRefusals(t *testing.T) {
	e := rig.New(t, rig.SecondPool)
	rig.Must(t, e.Pool.Make("tank/other"))
	rig.Must(t, e.Reconcile(t.Context()))
	for _, name := range []string{"v", "w", "x"} {
		e.MustCreate(rig.Request(name, "nfs"))
	}
	e.MustCreate(rig.With(rig.Request("v", "nfs"), "pool", "other"))
	mustGroup(e, "g", "tank/v", "tank/w")
	mustGroup(e, "o", "other/v")
	before := e.Pool.Names()
	for _, c := range []struct {
		name    string
		volumes []string
		kind    error
		says    string
	}{
		{"", []string{"tank/v"}, fault.Invalid, "name"},
		{"h", nil, fault.Invalid, "no source volume"},
		{"h", []string{"tank/v", ""}, fault.Invalid, "empty"},
		{"h", []string{"tank/v", "tank/v"}, fault.Invalid, "twice"},
		{"h", []string{"tank/v", "other/v"}, fault.Invalid, "different pools"},
		{"h", []string{"tank/v", "tank/none"}, fault.NotFound, "tank/none"},
		{"h", []string{"none/v"}, fault.NotFound, "none"},
		{"g", []string{"tank/v"}, fault.Exists, "exists with different source volumes: choose"},
		{"g", []string{"tank/v", "tank/x"}, fault.Exists, "exists with different source volumes: choose"},
		{"g", []string{"tank/x"}, fault.Exists, "exists with different source volumes: choose"},
		{"o", []string{"tank/x"}, fault.Exists, "other/group/o"},
	} {
		_, err := e.CreateGroup(t.Context(), c.name, c.volumes, nil)
		rig.WantKind(t, err, c.kind, c.says)
	}
	_, err := e.CreateGroup(t.Context(), "h", []string{"tank/v"}, map[string]string{"colour": "blue"})
	rig.WantKind(t, err, fault.Invalid, "colour")
	for _, id := range []string{"tank/group/none", "tank/v", "tank/v@s", "none/group/g", "tank/group/../v", "tank/group/g@s", "reallyfake"} {
		rig.Must(t, e.DeleteGroup(t.Context(), id, nil))
		_, err := e.GetGroup(t.Context(), id, nil)
		rig.WantKind(t, err, fault.NotFound)
	}
	for _, wrong := range [][]string{{"tank/v@s"}, {"tank/group/g"}, ids(mustGroup(e, "g", "tank/v", "tank/w"))[:1], append(ids(mustGroup(e, "g", "tank/v", "tank/w")), "tank/x@y")} {
		rig.WantKind(t, e.DeleteGroup(t.Context(), "tank/group/g", wrong), fault.Invalid, "snapshot_ids")
		_, err := e.GetGroup(t.Context(), "tank/group/g", wrong)
		rig.WantKind(t, err, fault.Invalid, "snapshot_ids")
	}
	rig.WantKind(t, e.DeleteGroup(t.Context(), "", nil), fault.Invalid)
	if diff := cmp.Diff(before, e.Pool.Names()); diff != "" {
		t.Errorf("the pool differs:\n%s", diff)
	}
}

// A group of deleted volumes does not match new volumes with the same names.
func TestGroupOfATombstone(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("v", "nfs"))
	g := mustGroup(e, "g", "tank/v")
	rig.Must(t, e.Delete(t.Context(), "tank/v"))
	e.MustCreate(rig.Request("v", "nfs"))
	_, err := e.CreateGroup(t.Context(), "g", []string{"tank/v"}, nil)
	rig.WantKind(t, err, fault.Exists, "deleted volume")
	rig.Must(t, e.DeleteGroup(t.Context(), g.ID, ids(g)))
	e.WantDatasets("v")
	mustGroup(e, "g", "tank/v")
}

// A retry completes a partial deletion. Until then, the group exists but is incomplete.
func TestGroupDeletedInPart(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("v", "nfs"))
	e.MustCreate(rig.Request("w", "nfs"))
	g := mustGroup(e, "g", "tank/v", "tank/w")
	for _, restart := range []bool{false, true} {
		end, err := e.Pool.HoldOpen(rig.Parent + "/" + strings.TrimPrefix(g.Snapshots[1].ID, "tank/"))
		rig.Must(t, err)
		rig.WantKind(t, e.DeleteGroup(t.Context(), g.ID, ids(g)), fault.Precondition, g.Snapshots[1].ID)
		end()
		if restart {
			e.Start()
		}
		_, err = e.CreateGroup(t.Context(), "g", []string{"tank/v", "tank/w"}, nil)
		rig.WantKind(t, err, fault.Exists, "delete the group")
		rest, err := e.GetGroup(t.Context(), g.ID, ids(g))
		rig.Must(t, err)
		if diff := cmp.Diff(g.Snapshots[1:], rest.Snapshots); diff != "" {
			t.Errorf("what is left differs:\n%s", diff)
		}
		rig.Must(t, e.DeleteGroup(t.Context(), g.ID, ids(g)))
		e.WantSnapshots()
		g = mustGroup(e, "g", "tank/v", "tank/w")
	}
}

// A group that an interrupted call did not index is found through the ids in the request.
func TestUnindexedGroup(t *testing.T) {
	for _, what := range []string{"create again", "delete"} {
		t.Run(what, func(t *testing.T) {
			e := rig.New(t)
			e.MustCreate(rig.Request("v", "nfs"))
			e.MustCreate(rig.Request("w", "nfs"))
			e.Pool.FailAfterNth(3, context.DeadlineExceeded) // two reads, and then the snapshots
			_, err := e.CreateGroup(t.Context(), "g", []string{"tank/v", "tank/w"}, nil)
			if err == nil {
				t.Fatal("it did not fail")
			}
			members := e.SnapshotIDs(snapshot.Filter{})
			if len(members) != 2 {
				t.Fatalf("snapshots are %q", members)
			}
			if what == "create again" {
				if g := mustGroup(e, "g", "tank/v", "tank/w"); !slices.Equal(ids(g), members) {
					t.Errorf("members are %q", ids(g))
				}
			}
			rig.Must(t, e.DeleteGroup(t.Context(), "tank/group/g", members))
			e.WantDatasets("v", "w")
		})
	}
}

func TestGroupsInterruptedAtEachStep(t *testing.T) {
	create := func(name string) func(*rig.Env, string) (any, error) {
		return func(e *rig.Env, protocol string) (any, error) {
			return e.Create(e.T.Context(), rig.Request(name, protocol))
		}
	}
	del := func(id string) func(*rig.Env, string) (any, error) {
		return func(e *rig.Env, _ string) (any, error) { return nil, e.Delete(e.T.Context(), id) }
	}
	rig.InterruptAtEachStep(t, []rig.Step{
		{Name: "create one", Call: create("v")},
		{Name: "create another", Call: create("w")},
		{Name: "group", Call: func(e *rig.Env, _ string) (any, error) {
			return e.CreateGroup(e.T.Context(), "g", []string{"tank/v", "tank/w"}, nil)
		}},
		{Name: "delete one", Call: del("tank/v")},
		{Name: "delete the group", Call: func(e *rig.Env, _ string) (any, error) { return nil, e.DeleteGroup(e.T.Context(), "tank/group/g", nil) }},
		{Name: "delete another", Call: del("tank/w")},
	})
}
