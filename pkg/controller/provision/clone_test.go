package provision_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// A clone has its source's data and size, and survives the deletion of the source.
func TestClone(t *testing.T) {
	for name, source := range map[string]volume.Source{"snapshot": rig.OfSnapshot("tank/v@s"), "volume": rig.OfVolume("tank/v")} {
		t.Run(name, func(t *testing.T) {
			rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
				v := e.MustCreate(rig.Request("v", protocol))
				e.WriteData("v", protocol, "first")
				e.MustSnapshot("s", v.ID)
				if source.SnapshotID != "" {
					e.WriteData("v", protocol, "later")
				}
				r := rig.From(rig.Request("c", protocol), source)
				c := e.MustCreate(r)
				if c.CapacityBytes != rig.GiB || c.Source != source || c.ID != "tank/c" {
					t.Errorf("the clone is %+v", c)
				}
				e.WantData("c", protocol, "first")
				e.WriteData("c", protocol, "own")
				same := func(when string) {
					t.Helper()
					if diff := cmp.Diff(c, e.MustCreate(r)); diff != "" {
						t.Errorf("%s the answer differs:\n%s", when, diff)
					}
				}
				same("at once")
				e.Start()
				same("after a restart")
				rig.Must(t, e.Delete(t.Context(), v.ID))
				rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/v@s"))
				same("after its source was deleted")
				e.Start()
				same("after its source was deleted, and a restart")
				e.WantSnapshots()
				e.MustPublish(rig.To(c, rig.NodeA))
				rig.Must(t, e.Unpublish(t.Context(), c.ID, rig.NodeA))
				e.WantData("c", protocol, "own")
				rig.Must(t, e.Delete(t.Context(), c.ID))
				e.WantDatasets()
			})
		})
	}
}

// A filesystem that is full holds a little more than its quota.
func TestCopyOfAFullFilesystem(t *testing.T) {
	for name, source := range map[string]volume.Source{"snapshot": rig.OfSnapshot("tank/v@s"), "volume": rig.OfVolume("tank/v")} {
		for _, mode := range []string{"linked", "full"} {
			t.Run(name+", "+mode, func(t *testing.T) {
				e := rig.New(t)
				e.MustCreate(rig.Sized(rig.Request("v", "nfs"), 4<<20, 0))
				if err := e.Pool.Write(rig.Parent+"/v", 8<<20); !errors.Is(err, syscall.EDQUOT) {
					t.Fatal(err)
				}
				e.MustSnapshot("s", "tank/v")
				r := rig.With(rig.From(rig.Request("c", "nfs"), source), "cloneMode", mode)
				r.Size.RequiredBytes = 4 << 20
				c := e.MustCreate(r)
				if c.CapacityBytes <= 4<<20 || c.CapacityBytes > 6<<20 {
					t.Errorf("the copy has %d bytes", c.CapacityBytes)
				}
				if diff := cmp.Diff(c, e.MustCreate(r)); diff != "" {
					t.Errorf("again the answer differs:\n%s", diff)
				}
				rig.Must(t, e.Pool.Write(rig.Parent+"/c", 1<<10))
				r.Name, r.Size.LimitBytes = "d", 4<<20
				_, err := e.Create(t.Context(), r)
				rig.WantKind(t, err, fault.Range, "above the limit")
			})
		}
	}
}

// A clone keeps the root directory of its source, regardless of the parameters.
func TestRootOfAClone(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.With(rig.Request("v", "nfs"), "mode", "2770"))
	r := rig.With(rig.From(rig.Request("c", "nfs"), rig.OfVolume("tank/v")), "mode", "0700")
	e.MustCreate(r)
	e.MustCreate(r)
	if got := e.Pool.RootOf(rig.Parent + "/c"); got.Mode != 0o2770 {
		t.Errorf("the root is %+v", got)
	}
}

func TestSizeOfAClone(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		e.MustCreate(rig.Request("v", protocol))
		e.MustSnapshot("s", "tank/v")
		for i, c := range []struct {
			required, limit, want int64
		}{
			{0, 0, rig.GiB}, {rig.GiB, 0, rig.GiB}, {0, rig.GiB, rig.GiB}, {2 * rig.GiB, 0, 2 * rig.GiB}, {2 * rig.GiB, 3 * rig.GiB, 2 * rig.GiB}, {rig.GiB - 16<<10, 0, 0}, {0, rig.GiB - 1, 0}, {1, 2 * rig.GiB, 0},
			{1 << 60, 0, 0},
		} {
			for _, s := range []volume.Source{rig.OfSnapshot("tank/v@s"), rig.OfVolume("tank/v")} {
				name := fmt.Sprintf("c%d-%d", i, len(s.VolumeID))
				r := rig.Sized(rig.From(rig.Request(name, protocol), s), c.required, c.limit)
				v, err := e.Create(t.Context(), r)
				if c.want == 0 {
					rig.WantKind(t, err, fault.Range)
					if slices.Contains(e.Datasets(), name) {
						t.Errorf("%s was made", name)
					}
					continue
				}
				rig.Must(t, err)
				d, err := e.ZFS().Get(t.Context(), rig.Parent+"/"+name)
				rig.Must(t, err)
				if got := max(d.Bytes("volsize"), d.Bytes("refquota")); v.CapacityBytes != c.want || got != c.want {
					t.Errorf("%+v from %s: %d bytes, the dataset %d", c, s, v.CapacityBytes, got)
				}
				rig.Must(t, e.Delete(t.Context(), v.ID))
			}
		}
		e.WantDatasets("v", "v@s")
		// A clone of a volume gets the current size. A clone of a snapshot gets the size at snapshot
		// time.
		property := map[string]string{volume.NFS: "refquota", volume.ISCSI: "volsize"}[protocol]
		rig.Must(t, e.Pool.Put(rig.Parent+"/v", property, fmt.Sprint(3*rig.GiB)))
		if v := e.MustCreate(rig.From(rig.Request("old", protocol), rig.OfSnapshot("tank/v@s"))); v.CapacityBytes != rig.GiB {
			t.Errorf("%d bytes from the snapshot", v.CapacityBytes)
		}
		if v := e.MustCreate(rig.From(rig.Request("new", protocol), rig.OfVolume("tank/v"))); v.CapacityBytes != 3*rig.GiB {
			t.Errorf("%d bytes from the volume", v.CapacityBytes)
		}
	})
}

func TestCloneRefusals(t *testing.T) {
	e := rig.New(t, rig.SecondPool)
	rig.Must(t, e.Pool.Make("tank/other"))
	rig.Must(t, e.Reconcile(t.Context()))
	e.MustCreate(rig.Request("n", "nfs"))
	x := rig.With(rig.Request("x", "iscsi"), "fsType", "xfs")
	e.MustCreate(rig.With(x, "zfs.volblocksize", "8K"))
	raw := rig.Request("raw", "iscsi")
	raw.Capabilities = []volume.Capability{rig.AsBlock(volume.SingleNodeWriter)}
	e.MustCreate(raw)
	e.MustSnapshot("s", "tank/x")
	rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/x@backup"))
	before := e.Pool.Names()
	n, i := rig.Request("c", "nfs"), rig.Request("c", "iscsi")
	ext4 := i
	ext4.Capabilities = []volume.Capability{{Type: volume.Mount, Mode: volume.SingleNodeWriter, FSType: "ext4"}}
	for _, c := range []struct {
		r    provision.CreateRequest
		kind error
		says string
	}{
		{rig.From(n, volume.Source{SnapshotID: "tank/x@s", VolumeID: "tank/n"}), fault.Invalid, "a snapshot or a volume, not both"},
		{rig.From(n, rig.OfVolume("tank/none")), fault.NotFound, "tank/none"},
		{rig.From(n, rig.OfVolume("none/v")), fault.NotFound, "none"},
		{rig.From(n, rig.OfVolume("tank/n@s")), fault.NotFound, "POOL/NAME"},
		{rig.From(n, rig.OfSnapshot("tank/n@none")), fault.NotFound, "tank/n@none"},
		{rig.From(n, rig.OfSnapshot("tank/none@s")), fault.NotFound, "tank/none@s"},
		{rig.From(n, rig.OfSnapshot("tank/n")), fault.NotFound, "POOL/VOLUME@NAME"},
		{rig.From(i, rig.OfSnapshot("tank/x@backup")), fault.NotFound, "tank/x@backup"},
		{rig.From(i, rig.OfVolume("tank/n")), fault.Invalid, "protocol"},
		{rig.From(n, rig.OfSnapshot("tank/x@s")), fault.Invalid, "protocol"},
		{rig.With(rig.From(i, rig.OfVolume("tank/x")), "zfs.volblocksize", "16K"), fault.Invalid, "volblocksize"},
		{rig.With(rig.From(i, rig.OfSnapshot("tank/x@s")), "fsType", "ext4"), fault.Invalid, "xfs"},
		{rig.From(ext4, rig.OfSnapshot("tank/x@s")), fault.Invalid, "xfs"},
		{rig.With(rig.From(n, rig.OfVolume("tank/n")), "pool", "other"), fault.Invalid, "pool"},
		{rig.From(rig.Request("c", "nfs"), rig.OfVolume("tank/c")), fault.NotFound, "tank/c"},
	} {
		_, err := e.Create(t.Context(), c.r)
		rig.WantKind(t, err, c.kind, c.says)
		if diff := cmp.Diff(before, e.Pool.Names()); diff != "" {
			t.Fatalf("%+v: the pool differs:\n%s", c.r, diff)
		}
	}
	// Unset parameters come from the source. A block volume may hold any filesystem.
	e.MustCreate(rig.From(rig.Request("c1", "iscsi"), rig.OfVolume("tank/x")))
	e.MustCreate(rig.With(rig.From(rig.Request("c2", "iscsi"), rig.OfSnapshot("tank/x@s")), "zfs.volblocksize", "8192"))
	e.MustCreate(rig.From(rig.Request("c3", "iscsi"), rig.OfVolume("tank/raw")))
	block := rig.From(rig.Request("c4", "iscsi"), rig.OfVolume("tank/x"))
	block.Capabilities = raw.Capabilities
	e.MustCreate(block)
	for _, name := range []string{"c1", "c2"} {
		d, err := e.ZFS().Get(t.Context(), rig.Parent+"/"+name)
		rig.Must(t, err)
		if v, _ := d.Value("tarn:request"); d.Bytes("volblocksize") != 8192 || !strings.Contains(v, `"zfs.volblocksize":"8192"`) || !strings.Contains(v, `"fsType":"xfs"`) {
			t.Errorf("%s has blocks of %d bytes, and request %s", name, d.Bytes("volblocksize"), v)
		}
	}
}

// The source is compared like every other field.
func TestCloneAgainFromAnotherSource(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		e.MustCreate(rig.Request("v", protocol))
		e.MustCreate(rig.Request("w", protocol))
		e.MustSnapshot("s", "tank/v")
		e.MustSnapshot("t", "tank/v")
		e.MustCreate(rig.From(rig.Request("c", protocol), rig.OfSnapshot("tank/v@s")))
		for _, s := range []volume.Source{{}, rig.OfSnapshot("tank/v@t"), rig.OfVolume("tank/v"), rig.OfVolume("tank/w")} {
			_, err := e.Create(t.Context(), rig.From(rig.Request("c", protocol), s))
			rig.WantKind(t, err, fault.Exists, "content source")
		}
		_, err := e.Create(t.Context(), rig.From(rig.Request("v", protocol), rig.OfVolume("tank/w")))
		rig.WantKind(t, err, fault.Exists, "content source")
		_, err = e.Create(t.Context(), rig.From(rig.Request("v", protocol), rig.OfVolume("tank/v")))
		rig.WantKind(t, err, fault.Exists, "content source")
		_, err = e.Create(t.Context(), rig.Sized(rig.From(rig.Request("c", protocol), rig.OfSnapshot("tank/v@s")), 2*rig.GiB, 0))
		rig.WantKind(t, err, fault.Exists, "size")
		e.WantDatasets("c", "v", "v@s", "v@t", "w")
	})
}

// A snapshot keeps its id after its volume is deleted, even if the volume's name is reused.
func TestRestoreFromATombstone(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		e.MustCreate(rig.Request("v", protocol))
		e.WriteData("v", protocol, "old")
		e.MustSnapshot("s", "tank/v")
		rig.Must(t, e.Delete(t.Context(), "tank/v"))
		e.Start()
		e.MustCreate(rig.From(rig.Request("v", protocol), rig.OfSnapshot("tank/v@s")))
		e.WantData("v", protocol, "old")
		rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/v@s"))
		e.MustSnapshot("s", "tank/v")
		rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/v@s"))
		rig.Must(t, e.Delete(t.Context(), "tank/v"))
		e.WantDatasets()
	})
}

// A chain of clones is destroyed completely, regardless of the order of deletion.
func TestCascade(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		for _, restart := range []bool{false, true} {
			e.MustCreate(rig.Request("a", protocol))
			e.MustSnapshot("s", "tank/a")
			e.MustCreate(rig.From(rig.Request("b", protocol), rig.OfSnapshot("tank/a@s")))
			e.MustCreate(rig.From(rig.Request("c", protocol), rig.OfVolume("tank/b")))
			e.MustCreate(rig.From(rig.Request("d", protocol), rig.OfVolume("tank/c")))
			for _, name := range []string{"a", "b", "c"} {
				rig.Must(t, e.Delete(t.Context(), "tank/"+name))
			}
			rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/a@s"))
			if restart {
				e.Start()
			}
			if n := len(e.Datasets()); n != 7 {
				t.Errorf("datasets are %q", e.Datasets())
			}
			e.WantSnapshots()
			rig.Must(t, e.Delete(t.Context(), "tank/d"))
			e.WantDatasets()
		}
	})
}

// A clone that a power loss left without properties is recreated, unless it has been
// written.
func TestPartialCloneIsCompleted(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		e.MustCreate(rig.Request("v", protocol))
		e.WriteData("v", protocol, "first")
		e.MustSnapshot("s", "tank/v")
		rig.Must(t, e.Pool.MakeClone(rig.Parent+"/v@s", rig.Parent+"/c"))
		r := rig.From(rig.Request("c", protocol), rig.OfSnapshot("tank/v@s"))
		_, err := e.Create(t.Context(), rig.From(rig.Request("c", protocol), rig.OfVolume("tank/v")))
		rig.WantKind(t, err, fault.Exists, "not created by this driver")
		c := e.MustCreate(r)
		e.WantData("c", protocol, "first")
		rig.Must(t, e.Delete(t.Context(), c.ID))

		rig.Must(t, e.Pool.MakeClone(rig.Parent+"/v@s", rig.Parent+"/c"))
		rig.Must(t, e.Pool.Write(rig.Parent+"/c", 1<<20))
		_, err = e.Create(t.Context(), r)
		rig.WantKind(t, err, fault.Exists, "not created by this driver")
		rig.Must(t, e.Pool.Destroy(t.Context(), rig.Parent+"/c"))

		// The same applies to a clone that was interrupted before its property was set.
		rig.Must(t, e.Pool.TakeSnapshot(rig.Parent+"/v@.clone.0123456789abcdef0123456789abcdef"))
		rig.Must(t, e.Pool.Put(rig.Parent+"/v@.clone.0123456789abcdef0123456789abcdef", "tarn:created", "2026-01-01T00:00:00Z"))
		rig.Must(t, e.Pool.MakeClone(rig.Parent+"/v@.clone.0123456789abcdef0123456789abcdef", rig.Parent+"/c"))
		e.MustCreate(rig.From(rig.Request("c", protocol), rig.OfVolume("tank/v")))
		rig.Must(t, e.Reconcile(t.Context()))
		if i := slices.IndexFunc(e.Datasets(), func(s string) bool { return strings.Contains(s, "0123456789abcdef") }); i >= 0 {
			t.Errorf("%s is left", e.Datasets()[i])
		}
	})
}

// Existing clones add no work to a reconcile.
func TestReconcileLeavesClonesAlone(t *testing.T) {
	e := rig.New(t, rig.Only("iscsi"))
	e.MustCreate(rig.Request("v", "iscsi"))
	before := e.Commands(func() { e.Start() })
	for _, name := range []string{"a", "b", "c"} {
		e.MustCreate(rig.From(rig.Request(name, "iscsi"), rig.OfVolume("tank/v")))
	}
	e.WantCommands("the first reconcile after a start, with clones", before, func() { e.Start() })
}

func TestCloneBudgets(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		e.MustCreate(rig.Request("v", protocol))
		e.MustSnapshot("s", "tank/v")
		a, b := rig.From(rig.Request("a", protocol), rig.OfSnapshot("tank/v@s")), rig.From(rig.Request("b", protocol), rig.OfVolume("tank/v"))
		e.WantCommands("CreateVolume from a snapshot", 4, func() { e.MustCreate(rig.Sized(a, 2*rig.GiB, 0)) })
		e.WantCommands("CreateVolume from a volume", 5, func() { e.MustCreate(rig.Sized(b, 2*rig.GiB, 0)) })
		e.WantCommands("CreateVolume from a volume again", 2, func() { e.MustCreate(rig.Sized(b, 2*rig.GiB, 0)) })
		rig.Must(t, e.Delete(t.Context(), "tank/v")) // makes .tombstones
		e.MustCreate(rig.Request("w", protocol))
		e.MustCreate(rig.From(rig.Request("x", protocol), rig.OfVolume("tank/w")))
		e.WantCommands("DeleteVolume with a clone", 3, func() { rig.Must(t, e.Delete(t.Context(), "tank/w")) })
		e.WantCommands("DeleteVolume of the last clone", 3, func() { rig.Must(t, e.Delete(t.Context(), "tank/x")) })
		e.WantCommands("DeleteVolume of a clone", 2, func() { rig.Must(t, e.Delete(t.Context(), "tank/b")) })
		e.WantCommands("DeleteSnapshot with a clone", 3, func() { rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/v@s")) })
		rig.Must(t, e.Delete(t.Context(), "tank/a"))
		e.WantDatasets()
	})
}

// A clone that has been published is mounted at boot, before the daemon starts.
func TestPublishedCloneComesBackAfterAReboot(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("v", "nfs"))
	c := e.MustCreate(rig.From(rig.Request("c", "nfs"), rig.OfVolume("tank/v")))
	e.WantCommands("ControllerPublishVolume of a clone", 3, func() { e.MustPublish(rig.To(c, rig.NodeA)) })
	rig.Must(t, e.Pool.Reboot(true))
	if dir, ok, err := e.ZFS().MountedAt(t.Context(), rig.Parent+"/c"); !ok || err != nil {
		t.Errorf("it is mounted at %q: %v", dir, err)
	}
}

// A thick clone has its own reservation.
func TestThickClone(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		e.MustCreate(rig.Request("v", protocol))
		r := rig.Sized(rig.With(rig.From(rig.Request("c", protocol), rig.OfVolume("tank/v")), "thin", "false"), 2*rig.GiB, 0)
		e.MustCreate(r)
		d, err := e.ZFS().Get(t.Context(), rig.Parent+"/c")
		rig.Must(t, err)
		if got := d.Bytes("refreservation"); got < 2*rig.GiB {
			t.Errorf("%d bytes are reserved", got)
		}
		e.MustCreate(r)
		r.Name, r.Size.RequiredBytes = "huge", 1<<40
		_, err = e.Create(t.Context(), r)
		rig.WantKind(t, err, fault.Exhausted)
		e.WantDatasets("c", "v", hiddenOf(e, "v"))
	})
}

// hiddenOf returns the only hidden snapshot of a volume.
func hiddenOf(e *rig.Env, name string) string {
	for _, d := range e.Datasets() {
		if strings.HasPrefix(d, name+"@.") {
			return d
		}
	}
	return "no hidden snapshot of " + name
}

func TestClonesInterruptedAtEachStep(t *testing.T) {
	create := func(name string, s volume.Source) func(*rig.Env, string) (any, error) {
		return func(e *rig.Env, protocol string) (any, error) {
			return e.Create(e.T.Context(), rig.Sized(rig.From(rig.Request(name, protocol), s), 2*rig.GiB, 0))
		}
	}
	del := func(id string) func(*rig.Env, string) (any, error) {
		return func(e *rig.Env, _ string) (any, error) { return nil, e.Delete(e.T.Context(), id) }
	}
	rig.InterruptAtEachStep(t, []rig.Step{
		{Name: "create", Call: func(e *rig.Env, protocol string) (any, error) {
			return e.Create(e.T.Context(), rig.Request("v", protocol))
		}},
		{Name: "snapshot", Call: func(e *rig.Env, _ string) (any, error) { return e.CreateSnapshot(e.T.Context(), "s", "tank/v", nil) }},
		{Name: "clone the snapshot", Call: create("a", rig.OfSnapshot("tank/v@s"))},
		{Name: "clone the volume", Call: create("b", rig.OfVolume("tank/v"))},
		{Name: "clone the clone", Call: create("c", rig.OfVolume("tank/b"))},
		{Name: "delete the snapshot", Call: func(e *rig.Env, _ string) (any, error) { return nil, e.DeleteSnapshot(e.T.Context(), "tank/v@s") }},
		{Name: "delete the volume", Call: del("tank/v")},
		{Name: "delete the clone in between", Call: del("tank/b")},
		{Name: "delete the clone of the snapshot", Call: del("tank/a")},
		{Name: "delete the last clone", Call: del("tank/c")},
	})
}

// While a volume is cloned, source and target are both locked.
func TestCloneLocksItsSource(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("v", "nfs"))
	unblock, entered := make(chan struct{}), make(chan struct{}, 64)
	e.Config.ZFS = &rig.BlockingZFS{ZFS: e.Config.ZFS, Verb: "clone", Unblock: unblock, Entered: entered}
	e.Start()
	done := make(chan error, 1)
	go func() {
		_, err := e.Create(t.Context(), rig.From(rig.Request("c", "nfs"), rig.OfVolume("tank/v")))
		done <- err
	}()
	<-entered
	rig.WantKind(t, e.Delete(t.Context(), "tank/v"), fault.Busy, "CreateVolume")
	rig.WantKind(t, e.Delete(t.Context(), "tank/c"), fault.Busy, "CreateVolume")
	close(unblock)
	rig.Must(t, <-done)
}
