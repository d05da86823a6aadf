package rollback_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestNamesOfTheSnapshot(t *testing.T) {
	f := newFixture(rig.New(t), rig.Request("v", volume.NFS))
	n, err := f.CreateSnapshot(t.Context(), "a name/with slash", f.v.ID, map[string]string{
		"csi.storage.k8s.io/volumesnapshot/name": "nightly", "csi.storage.k8s.io/volumesnapshot/namespace": "shop",
	})
	rig.Must(t, err)
	_, short, _ := strings.Cut(n.ID, "@")
	for _, name := range []string{"nightly", "shop/nightly", "a name/with slash", n.ID, short, "@" + short, dataset + "@" + short} {
		if got := f.plan(name).Snapshot.ID; got != n.ID {
			t.Errorf("%q is %q", name, got)
		}
	}
	other := f.MustCreate(rig.From(rig.Request("w", volume.NFS), rig.OfVolume(f.v.ID)))
	f.MustSnapshot("of-other", other.ID)
	rig.Must(t, errors.Join(f.Pool.TakeSnapshot(dataset+"@nightly"), f.Pool.Bookmark(dataset+"@s", "mark")))
	origin := f.history()[slices.IndexFunc(f.history(), func(name string) bool { return strings.HasPrefix(name, "@.clone.") })]
	for name, kind := range map[string]error{
		"nightly": fault.Invalid, "": fault.NotFound, "of-other": fault.NotFound, "tank/w@s": fault.NotFound, "mark": fault.NotFound, origin: fault.NotFound,
	} {
		_, err := f.Reverter().Plan(t.Context(), rollback.Target{VolumeID: f.v.ID, Snapshot: name})
		rig.WantKind(t, err, kind)
	}
	if got := f.plan("@nightly").Snapshot.Kind; got != "foreign" {
		t.Errorf("@nightly is of the kind %s", got)
	}
}

func TestNeededSnapshotsPreventARollback(t *testing.T) {
	for obstacle, add := range map[string]func(f fixture) (remove func()){
		"is a VolumeSnapshot": func(f fixture) func() {
			n := f.MustSnapshot("later", f.v.ID)
			return func() { rig.Must(f.T, f.DeleteSnapshot(f.T.Context(), n.ID)) }
		},
		"belongs to group snapshot g": func(f fixture) func() {
			g, err := f.CreateGroup(f.T.Context(), "g", []string{f.v.ID}, nil)
			rig.Must(f.T, err)
			return func() { rig.Must(f.T, f.DeleteGroup(f.T.Context(), g.ID, []string{g.Snapshots[0].ID})) }
		},
		"has the clone tank/linked": func(f fixture) func() {
			f.MustCreate(rig.From(rig.Request("linked", f.protocol), rig.OfVolume(f.v.ID)))
			return func() { f.DeleteAll("linked") }
		},
		"has the clone tank/of-deleted": func(f fixture) func() {
			n := f.MustSnapshot("later", f.v.ID)
			f.MustCreate(rig.From(rig.Request("of-deleted", f.protocol), rig.OfSnapshot(n.ID)))
			rig.Must(f.T, f.DeleteSnapshot(f.T.Context(), n.ID))
			return func() { f.DeleteAll("of-deleted") }
		},
		"has the clone tank/trashed (deleted": func(f fixture) func() {
			f.MustCreate(rig.KeptFor7d(rig.From(rig.Request("trashed", f.protocol), rig.OfVolume(f.v.ID))))
			f.DeleteAll("trashed")
			return func() { rig.Must(f.T, f.Trash().Discard(f.T.Context(), f.Trashed("trashed"))) }
		},
		"has the clone tank/by-hand": func(f fixture) func() {
			rig.Must(f.T, errors.Join(f.Pool.TakeSnapshot(dataset+"@auto"), f.Pool.MakeClone(dataset+"@auto", "tank/by-hand")))
			return func() { rig.Must(f.T, f.Pool.Destroy(f.T.Context(), "tank/by-hand")) }
		},
		"has a hold; see `zfs holds tank/csi/v@auto": func(f fixture) func() {
			rig.Must(f.T, f.Pool.TakeSnapshot(dataset+"@auto"))
			release, err := f.Pool.HoldSnapshot(dataset + "@auto")
			rig.Must(f.T, err)
			return release
		},
		"has a hold; see `zfs holds tank/csi/v@.deleted.": func(f fixture) func() {
			n := f.MustSnapshot("later", f.v.ID)
			release, err := f.Pool.HoldSnapshot(dataset + "@later")
			rig.Must(f.T, errors.Join(err, f.DeleteSnapshot(f.T.Context(), n.ID)))
			return release
		},
		"is the source of an unfinished copy": func(f fixture) func() {
			rig.Must(f.T, f.Pool.TakeSnapshot(dataset+"@.copy.1"))
			return func() { rig.Must(f.T, f.Pool.Destroy(f.T.Context(), dataset+"@.copy.1")) }
		},
	} {
		t.Run(strings.ReplaceAll(obstacle, "/", " "), func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, f fixture) {
				rig.Must(t, f.Pool.TakeSnapshot(dataset+"@expendable"))
				remove := add(f)
				p := f.wantRefused("s", "restore into a new volume")
				if len(p.Newer) != 2 || p.Newer[0].Obstacle != "" || !strings.HasPrefix(p.Newer[1].Obstacle, obstacle) {
					t.Errorf("the newer snapshots are %+v, want the obstacle %q", p.Newer, obstacle)
				}
				remove()
				f.wantRolledBack()
			})
		})
	}
}

func TestOlderDependentsSurvive(t *testing.T) {
	eachProtocol(t, func(t *testing.T, f fixture) {
		f.MustCreate(rig.From(rig.Request("clone", f.protocol), rig.OfSnapshot(f.v.ID+"@s")))
		f.WriteData("clone", f.protocol, "own")
		_, err := f.Pool.HoldSnapshot(dataset + "@s")
		rig.Must(t, errors.Join(err, f.Pool.Bookmark(dataset+"@s", "same")))
		rig.Must(t, f.apply(f.plan("s").Request(false)))
		f.WantData("v", f.protocol, "old")
		f.WantData("clone", f.protocol, "own")
		f.WantSnapshots("tank/v@s")
		if got := f.history(); !slices.Equal(got, []string{"#same", "@s"}) {
			t.Errorf("the history is %q", got)
		}
	})
}

func TestOtherToolsNeedDestroyNewer(t *testing.T) {
	eachProtocol(t, func(t *testing.T, f fixture) {
		rig.Must(t, f.Pool.TakeSnapshot(dataset+"@auto"))
		f.wantUnchanged(f.plan("s").Request(false), fault.Precondition, "auto", "--destroy-newer")
		rig.Must(t, errors.Join(f.Pool.Bookmark(dataset+"@auto", "cursor"), f.Pool.Destroy(t.Context(), dataset+"@auto")))
		f.wantUnchanged(f.plan("s").Request(false), fault.Precondition, "cursor", "--destroy-newer")
		rig.Must(t, f.Pool.TakeSnapshot(dataset+"@auto"))
		f.wantRolledBack()
		if got := f.history(); !slices.Equal(got, []string{"@s"}) {
			t.Errorf("the history is %q", got)
		}
	})
}

func TestLeftoversAndChildrenNeedNoFlag(t *testing.T) {
	f := newFixture(rig.New(t), rig.Request("v", volume.NFS))
	rig.Must(t, errors.Join(f.Pool.TakeSnapshot(dataset+"@.deleted."+rig.StrayUUID), f.Pool.Bare(dataset+"/child", 0), f.Pool.TakeSnapshot(dataset+"/child@auto")))
	rig.Must(t, f.apply(f.plan("s").Request(false)))
	f.WantDatasets("v", "v/child", "v/child@auto", "v@s")
}

func TestGroupMemberIsRolledBackAlone(t *testing.T) {
	eachProtocol(t, func(t *testing.T, f fixture) {
		other := f.MustCreate(rig.Request("w", f.protocol))
		g, err := f.CreateGroup(t.Context(), "g", []string{f.v.ID, other.ID}, nil)
		rig.Must(t, err)
		f.write("newest")
		f.WriteData("w", f.protocol, "kept")
		p := f.plan(g.Snapshots[0].ID)
		if len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0], "group g") {
			t.Errorf("the warnings are %q", p.Warnings)
		}
		rig.Must(t, f.apply(p.Request(false)))
		f.WantData("v", f.protocol, "new")
		f.WantData("w", f.protocol, "kept")
		_, err = f.GetGroup(t.Context(), g.ID, []string{g.Snapshots[0].ID, g.Snapshots[1].ID})
		rig.Must(t, err)
	})
}

func TestVolumeInTheTrash(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		f := newFixture(e, rig.KeptFor7d(thick(protocol)))
		confirmed := f.plan("s").Request(false)
		f.DeleteAll("v")
		rig.WantKind(t, f.apply(confirmed), fault.NotFound)
		f.MustCreate(thick(protocol)) // the snapshot of the deleted volume has an ID that fits this one
		rig.WantKind(t, f.apply(confirmed), fault.NotFound, "no snapshot")
		f.DeleteAll("v")
		f.Restore("v")
		f.wantRolledBack()
	})
}

func TestPublishedVolumeIsRefused(t *testing.T) {
	eachProtocol(t, func(t *testing.T, f fixture) {
		confirmed := f.plan("s").Request(false)
		f.MustPublish(rig.To(f.v, rig.NodeB))
		f.wantUnchanged(confirmed, fault.Precondition, "published to worker-b")
		f.wantRefused("s", "published to worker-b")

		rig.Must(t, f.Pool.Inherit(t.Context(), dataset, volume.PropNode+"worker-b"))
		f.wantRefused("s", "still exported")
		rig.Must(t, f.Reconcile(t.Context()))
		f.wantRolledBack()
	})
}

func TestUserOnTheHostIsRefused(t *testing.T) {
	for _, protocol := range []string{volume.NFS, volume.ISCSI} {
		t.Run(protocol, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(rig.New(t, func(c *controller.Config) { c.Operation = 2 * time.Second }), rig.Request("v", protocol))
				release, err := f.Pool.HoldOpen(dataset)
				rig.Must(t, err)
				if err := f.apply(f.plan("s").Request(false)); err == nil || f.Pool.Rollbacks() > 0 {
					t.Errorf("the volume was rolled back under its user: %v", err)
				}
				release()
				rig.Must(t, f.Pools().Wait(t.Context()))
				f.wantRolledBack()
			})
		})
	}
}

func TestDrainedPoolIsRefused(t *testing.T) {
	m := rig.NewMovableHost(t)
	f := newFixture(m.Env, rig.Request("v", volume.ISCSI))
	confirmed := f.plan("s").Request(false)
	rig.Must(t, m.DrainPool(false))
	f.wantUnchanged(confirmed, fault.Unavailable, "drained")
}

func TestSnapshotFromBeforeMkfs(t *testing.T) {
	for name, publishes := range map[string]int{"never published": 0, "blank size recorded": 1, "blank size forgotten": 2} {
		t.Run(name, func(t *testing.T) {
			e := rig.New(t)
			f := fixture{e, e.MustCreate(rig.Request("v", volume.ISCSI)), volume.ISCSI}
			rig.Must(t, f.Pool.Write(dataset, 512)) // the metadata of a blank zvol varies
			f.MustSnapshot("s", f.v.ID)
			for range publishes {
				f.MustPublish(rig.To(f.v, rig.NodeA))
				f.write("filesystem")
				rig.Must(t, f.Unpublish(t.Context(), f.v.ID, ""))
			}
			f.wantRefused("s", "before the first mkfs")
		})
	}
}

func TestBlankSnapshotOfARawBlockVolume(t *testing.T) {
	e, r := rig.New(t), rig.Request("v", volume.ISCSI)
	r.Capabilities = []volume.Capability{rig.AsBlock(volume.SingleNodeWriter)}
	f := fixture{e, e.MustCreate(r), volume.ISCSI}
	f.MustSnapshot("s", f.v.ID)
	rig.Must(t, f.plan("s").Check(false))
	f.MustPublish(rig.To(f.v, rig.NodeA)) // as a filesystem
	f.write("filesystem")
	rig.Must(t, f.Unpublish(t.Context(), f.v.ID, ""))
	f.wantRefused("s", "before the first mkfs")
}

func TestRollbackNeverAllowsFormatting(t *testing.T) {
	f := newFixture(rig.New(t), rig.Request("v", volume.ISCSI))
	f.wantRolledBack()
	c, err := volume.ParsePublishContext(f.MustPublish(rig.To(f.v, rig.NodeB)))
	if err != nil || c.Format != volume.FormatNever {
		t.Errorf("the format rule is %q: %v", c.Format, err)
	}
}

func TestThickVolumeInAFullPool(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		f := newFixture(e, thick(protocol))
		e.PutInTrash("deleted", 8*rig.MiB)
		rig.Must(t, errors.Join(f.Pool.TakeSnapshot(dataset+"@auto"), f.Pool.Write(dataset, 100*rig.MiB)))
		parent, err := f.Pool.Get(t.Context(), rig.Parent)
		rig.Must(t, errors.Join(err, f.Pool.Put(rig.Parent, "quota", fmt.Sprint(parent.Bytes("used")+99*rig.MiB))))
		space := f.space()
		f.wantRefused("s", "needs 100Mi of free space", "has 99Mi")
		f.Trashed("deleted")
		rig.Must(t, f.Pool.Put(rig.Parent, "quota", fmt.Sprint(parent.Bytes("used")+100*rig.MiB)))
		f.wantRolledBack()
		f.wantSpace(space)
	})
}

func TestSizeThatCannotBeKept(t *testing.T) {
	t.Run("full filesystem", func(t *testing.T) {
		f := newFixture(rig.New(t), rig.Request("v", volume.NFS))
		if f.Pool.Write(dataset, rig.GiB) == nil {
			t.Fatal("the volume has no quota")
		}
		f.MustSnapshot("full", f.v.ID)
		rig.Must(t, errors.Join(f.Pool.Erase(dataset), f.Pool.TakeSnapshot(dataset+"@auto")))
		f.wantRefused("full", "expand the claim")
		f.expand(2 * rig.GiB)
		rig.Must(t, f.apply(f.plan("full").Request(true)))
	})
	t.Run("zvol that was shrunk by hand", func(t *testing.T) {
		f := newFixture(rig.New(t), rig.Request("v", volume.ISCSI))
		rig.Must(t, f.Pool.Put(dataset, "volsize", "512M"))
		f.wantRefused("s", "expand the claim")
	})
	t.Run("read-only zvol", func(t *testing.T) {
		f := newFixture(rig.New(t), rig.Request("v", volume.ISCSI))
		f.expand(2 * rig.GiB)
		rig.Must(t, f.Pool.Put(dataset, "readonly", "on"))
		f.wantRefused("s", "readonly=off")
	})
}
