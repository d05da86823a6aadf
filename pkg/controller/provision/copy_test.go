package provision_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// A full copy is independent: deleting the source frees the source's space.
func TestFullCopy(t *testing.T) {
	for name, source := range map[string]volume.Source{"snapshot": rig.OfSnapshot("tank/v@s"), "volume": rig.OfVolume("tank/v")} {
		t.Run(name, func(t *testing.T) {
			rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
				e.MustCreate(rig.Request("v", protocol))
				e.WriteData("v", protocol, "first")
				e.MustSnapshot("s", "tank/v")
				r := rig.Sized(rig.FullCopy(rig.Request("c", protocol), source), 2*rig.GiB, 0)
				c := e.MustCreate(r)
				if c.CapacityBytes != 2*rig.GiB || c.Source != source {
					t.Errorf("the copy is %+v", c)
				}
				e.WantData("c", protocol, "first")
				e.WantDatasets("c", "v", "v@s")
				d, err := e.ZFS().Get(t.Context(), rig.Parent+"/c")
				rig.Must(t, err)
				if got := max(d.Bytes("volsize"), d.Bytes("refquota")); got != 2*rig.GiB {
					t.Errorf("the dataset has %d bytes", got)
				}
				same := func(when string) {
					t.Helper()
					if diff := cmp.Diff(c, e.MustCreate(r)); diff != "" {
						t.Errorf("%s the answer differs:\n%s", when, diff)
					}
				}
				same("at once")
				e.MustSnapshot("t", "tank/c") // the source's snapshots were not copied
				rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/c@t"))
				rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/v@s"))
				rig.Must(t, e.Delete(t.Context(), "tank/v"))
				e.WantDatasets("c")
				e.Start()
				same("without its source")
				_, err = e.Create(t.Context(), rig.From(rig.Request("c", protocol), source))
				rig.WantKind(t, err, fault.Exists, "cloneMode")
				e.MustPublish(rig.To(c, rig.NodeA))
				rig.Must(t, e.Unpublish(t.Context(), c.ID, rig.NodeA))
				rig.Must(t, e.Delete(t.Context(), c.ID))
				e.WantDatasets()
			})
		})
	}
}

// Only a full copy can be in another pool.
func TestFullCopyToAnotherPool(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		rig.Must(t, e.Pool.Make("tank/other"))
		rig.Must(t, e.Reconcile(t.Context()))
		e.MustCreate(rig.Request("v", protocol))
		e.MustSnapshot("s", "tank/v")
		for _, s := range []volume.Source{rig.OfSnapshot("tank/v@s"), rig.OfVolume("tank/v")} {
			_, err := e.Create(t.Context(), rig.With(rig.From(rig.Request("c", protocol), s), "pool", "other"))
			rig.WantKind(t, err, fault.Invalid, "cloneMode full")
			c := e.MustCreate(rig.With(rig.FullCopy(rig.Request("c", protocol), s), "pool", "other"))
			if c.ID != "other/c" {
				t.Errorf("the copy is %+v", c)
			}
			rig.Must(t, e.Delete(t.Context(), c.ID))
		}
		rig.Must(t, e.Reconcile(t.Context()))
		e.WantDatasets("v", "v@s")
	}, rig.SecondPool)
}

// The default is not stored, because older volumes lack the parameter.
func TestCloneModeIsNotStoredAsDefault(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("v", "nfs"))
	e.MustCreate(rig.With(rig.Request("v", "nfs"), "cloneMode", "linked"))
	d, err := e.ZFS().Get(t.Context(), rig.Parent+"/v")
	rig.Must(t, err)
	if v, _ := d.Value("tarn:request"); strings.Contains(v, "cloneMode") {
		t.Errorf("the request is %s", v)
	}
	_, err = e.Create(t.Context(), rig.With(rig.Request("v", "nfs"), "cloneMode", "full"))
	rig.WantKind(t, err, fault.Exists, "cloneMode")
	_, err = e.Create(t.Context(), rig.With(rig.Request("w", "nfs"), "cloneMode", "half"))
	rig.WantKind(t, err, fault.Invalid, "linked or full")
}

func TestFullCopiesInterruptedAtEachStep(t *testing.T) {
	create := func(name string, s volume.Source) func(*rig.Env, string) (any, error) {
		return func(e *rig.Env, protocol string) (any, error) {
			return e.Create(e.T.Context(), rig.Sized(rig.FullCopy(rig.Request(name, protocol), s), 2*rig.GiB, 0))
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
		{Name: "copy the snapshot", Call: create("a", rig.OfSnapshot("tank/v@s"))},
		{Name: "copy the volume", Call: create("b", rig.OfVolume("tank/v"))},
		{Name: "delete the snapshot", Call: func(e *rig.Env, _ string) (any, error) { return nil, e.DeleteSnapshot(e.T.Context(), "tank/v@s") }},
		{Name: "delete the volume", Call: del("tank/v")},
		{Name: "delete a copy", Call: del("tank/a")},
		{Name: "delete the other", Call: del("tank/b")},
	})
}

// An interrupted copy is never listed as a volume, and Delete removes it.
func TestUnfinishedCopyIsDeleted(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		for _, source := range []volume.Source{rig.OfSnapshot("tank/v@s"), rig.OfVolume("tank/v")} {
			e.MustCreate(rig.Request("v", protocol))
			e.MustSnapshot("s", "tank/v")
			for k := 0; ; k++ {
				e.Pool.CutAfter(k, rig.ErrKilled)
				_, err := e.Create(t.Context(), rig.FullCopy(rig.Request("c", protocol), source))
				e.Pool.Heal()
				if err == nil {
					rig.Must(t, e.Delete(t.Context(), "tank/c"))
					break
				}
				e.Start()
				if list, _, err := e.List(t.Context(), 0, ""); err != nil || len(list) > 2 {
					t.Errorf("after %d calls: volumes are %v, %v", k, list, err)
				}
				rig.Must(t, e.Delete(t.Context(), "tank/c"))
				rig.Must(t, e.Reconcile(t.Context()))
				if want := []string{"v", "v@s"}; !slices.Equal(e.Datasets(), want) {
					t.Errorf("after %d calls: datasets are %q", k, e.Datasets())
				}
			}
			rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/v@s"))
			rig.Must(t, e.Delete(t.Context(), "tank/v"))
		}
	})
}

// A copy received for another request, or from another snapshot with the same name, is not
// reused.
func TestReceivedCopyOfAnotherSnapshotIsNotUsed(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		e.MustCreate(rig.Request("v", protocol))
		e.WriteData("v", protocol, "old")
		e.MustSnapshot("s", "tank/v")
		r := rig.FullCopy(rig.Request("c", protocol), rig.OfSnapshot("tank/v@s"))
		// Interrupt the call before the copy is renamed.
		e.Config.ZFS = &failing{ZFS: e.Config.ZFS, verb: "rename"}
		e.Start()
		if _, err := e.Create(t.Context(), r); !errors.Is(err, rig.ErrKilled) {
			t.Fatalf("%v", err)
		}
		e.Config.ZFS.(*failing).verb = ""
		rig.Must(t, e.DeleteSnapshot(t.Context(), "tank/v@s"))
		e.WriteData("v", protocol, "new")
		e.MustSnapshot("s", "tank/v")
		e.MustCreate(r)
		e.WantData("c", protocol, "new")
		rig.Must(t, e.Delete(t.Context(), "tank/c"))

		// The same for a plain volume of that name.
		e.Config.ZFS.(*failing).verb = "rename"
		if _, err := e.Create(t.Context(), r); !errors.Is(err, rig.ErrKilled) {
			t.Fatalf("%v", err)
		}
		e.Config.ZFS.(*failing).verb = ""
		e.MustCreate(rig.Request("c", protocol))
		rig.Must(t, e.Delete(t.Context(), "tank/c"))
		e.WantDatasets("v", "v@s")
	})
}

// A temporary snapshot without a matching copy is stale and is not reused.
func TestOldSnapshotForACopyIsNotUsed(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("v", "nfs"))
	e.WriteData("v", "nfs", "old")
	e.Config.ZFS = &failing{ZFS: e.Config.ZFS, verb: "copy"}
	e.Start()
	r := rig.FullCopy(rig.Request("c", "nfs"), rig.OfVolume("tank/v"))
	if _, err := e.Create(t.Context(), r); !errors.Is(err, rig.ErrKilled) {
		t.Fatalf("%v", err)
	}
	e.Config.ZFS.(*failing).verb = ""
	rig.Must(t, e.Delete(t.Context(), "tank/c"))
	e.WriteData("v", "nfs", "new")
	e.MustCreate(r)
	e.WantData("c", "nfs", "new")
}

// failing fails the calls of one verb, without effect and without a rollback.
type failing struct {
	pool.ZFS
	verb string
}

func (f *failing) Rename(ctx context.Context, from, to string) error {
	if f.verb == "rename" {
		return fault.New(fault.Unavailable, "%w", rig.ErrKilled)
	}
	return f.ZFS.Rename(ctx, from, to)
}

func (f *failing) Copy(ctx context.Context, snapshot string, s zfs.Spec) error {
	if f.verb == "copy" {
		return fault.New(fault.Unavailable, "%w", rig.ErrKilled)
	}
	return f.ZFS.Copy(ctx, snapshot, s)
}

// slowCopy blocks a copy until it is released or its context ends.
type slowCopy struct {
	pool.ZFS
	entered, unblock chan struct{}
}

func (z slowCopy) Copy(ctx context.Context, snapshot string, s zfs.Spec) error {
	select {
	case z.entered <- struct{}{}:
	default:
	}
	select {
	case <-z.unblock:
		return z.ZFS.Copy(ctx, snapshot, s)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// copying starts a copy of tank/v to tank/c that does not end by itself.
func copying(e *rig.Env, timeout time.Duration) (z slowCopy, done chan error) {
	e.T.Helper()
	z = slowCopy{ZFS: e.Config.ZFS, entered: make(chan struct{}, 1), unblock: make(chan struct{})}
	e.MustCreate(rig.Request("v", "nfs"))
	e.Config.ZFS, e.Config.Operation = z, timeout
	e.Start()
	done = make(chan error, 1)
	go func() {
		_, err := e.Create(context.Background(), rig.FullCopy(rig.Request("c", "nfs"), rig.OfVolume("tank/v")))
		done <- err
	}()
	<-z.entered
	return z, done
}

// A copy may exceed the operation timeout. Its source can be used and deleted meanwhile.
func TestLongCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := rig.New(t)
		const bound = time.Second
		z, done := copying(e, bound)
		rig.WantKind(t, func() error {
			_, err := e.Create(t.Context(), rig.FullCopy(rig.Request("c", "nfs"), rig.OfVolume("tank/v")))
			return err
		}(), fault.Busy, "CreateVolume")
		rig.Must(t, e.Reconcile(t.Context()))
		if got := hiddenOf(e, "v"); !strings.HasPrefix(got, "v@.copy.") {
			t.Error("the snapshot that is copied was destroyed")
		}
		timer := time.NewTimer(bound + 100*time.Millisecond)
		select {
		case err := <-done:
			t.Fatalf("it ended: %v", err)
		case <-timer.C:
		}
		e.MustPublish(rig.To(volume.Volume{ID: "tank/v"}, rig.NodeA))
		rig.Must(t, e.Unpublish(t.Context(), "tank/v", rig.NodeA))
		rig.Must(t, e.Delete(t.Context(), "tank/v"))
		rig.Must(t, e.Reconcile(t.Context()))
		close(z.unblock)
		if err := <-done; err != nil {
			// The copy used the snapshot's old name. A retry reports that the source is gone.
			rig.WantKind(t, err, fault.NotFound)
		}
	})
}

// Shutdown does not wait for a copy. The copy resumes after the next start.
func TestShutdownInterruptsACopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := rig.New(t)
		z, done := copying(e, 5*time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		rig.Must(t, e.Shutdown(ctx))
		rig.WantKind(t, <-done, fault.Unavailable, "resume the copy")
		close(z.unblock)
		e.Start()
		e.MustCreate(rig.FullCopy(rig.Request("c", "nfs"), rig.OfVolume("tank/v")))
		rig.Must(t, e.Delete(t.Context(), "tank/c"))
		rig.Must(t, e.Delete(t.Context(), "tank/v"))
		e.WantDatasets()
	})
}

func TestDeleteEndsACopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := rig.New(t)
		_, done := copying(e, 5*time.Second)
		if err := e.Delete(t.Context(), "tank/c"); err != nil {
			rig.WantKind(t, err, fault.Busy)
		}
		rig.WantKind(t, <-done, fault.Aborted, "deleted")
		rig.Must(t, e.Delete(t.Context(), "tank/c"))
		rig.Must(t, e.Reconcile(t.Context()))
		e.WantDatasets("v")
	})
}
