package rollback_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestRollbackKeepsSizeAndReservation(t *testing.T) {
	for _, thin := range []string{"true", "false"} {
		rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
			request := rig.With(rig.Request("v", protocol), "thin", thin)
			f := newFixture(e, request)
			f.expand(2 * rig.GiB)
			space, p := f.space(), f.plan("s")
			if p.WrittenBytes < rig.MiB || p.WrittenBytes > 2*rig.MiB {
				t.Errorf("%d bytes would be lost", p.WrittenBytes)
			}
			f.WantData("v", protocol, "new")
			f.wantRolledBack()
			f.wantSpace(space)
			if protocol == volume.NFS && f.Property(dataset, "mounted") != "yes" {
				t.Error("the filesystem is no longer mounted")
			}
			f.MustCreate(request)
			f.MustPublish(rig.To(f.v, rig.NodeA))
			f.WantHealth(f.v.ID)
			f.WantSnapshots("tank/v@s")
		})
	}
}

func TestRollbackDestroysOnlyTheCloneOfAKilledBackup(t *testing.T) {
	const name = record.BackupPrefix + rig.StrayUUID
	const container, foreign = rig.Parent + "/" + record.IncomingDir, "tank/" + name
	f := newFixture(rig.New(t), rig.Request("v", volume.ISCSI))
	rig.Must(t, errors.Join(f.Pools().CreateContainer(t.Context(), container), f.Pool.TakeSnapshot(dataset+"@"+name)))
	for _, clone := range []string{container + "/" + name, foreign} {
		rig.Must(t, f.Pool.Clone(t.Context(), dataset+"@"+name, zfs.Spec{Name: clone, VolumeBytes: rig.GiB, Thin: true}))
	}
	f.wantUnchanged(f.plan("s").Request(true), fault.Precondition, "newer ones are needed")
	rig.Must(t, f.Pool.Destroy(t.Context(), foreign))
	f.wantRolledBack()
}

func TestOnlyWhatWasConfirmedIsDestroyed(t *testing.T) {
	for difference, change := range map[string]func(f fixture) error{
		"tank/csi/v@late is new": func(f fixture) error { return f.Pool.TakeSnapshot(dataset + "@late") },
		"tank/csi/v#late is new": func(f fixture) error { return f.Pool.Bookmark(dataset+"@auto", "late") },
		"tank/csi/v@ours is new": func(f fixture) error { f.MustSnapshot("ours", f.v.ID); return nil },
		"tank/csi/v@auto is new": func(f fixture) error {
			return errors.Join(f.Pool.Destroy(f.T.Context(), dataset+"@auto"), f.Pool.TakeSnapshot(dataset+"@auto"))
		},
		"another snapshot has taken the name": func(f fixture) error {
			return errors.Join(f.Pool.Rename(f.T.Context(), dataset+"@s", dataset+"@s.1"), f.Pool.Rename(f.T.Context(), dataset+"@auto", dataset+"@s"))
		},
		"another volume has taken its name": func(f fixture) error { return f.Pool.Put(dataset, volume.PropUUID, rig.StrayUUID) },
		"its data has changed":              func(f fixture) error { f.write("newest"); return nil },
	} {
		t.Run(strings.ReplaceAll(difference, "/", " "), func(t *testing.T) {
			f := newFixture(rig.New(t), rig.Request("v", volume.ISCSI))
			rig.Must(t, errors.Join(f.Pool.TakeSnapshot(dataset+"@auto"), f.Pool.Bookmark(dataset+"@auto", "cursor")))
			confirmed := f.plan("s").Request(true)
			rig.Must(t, change(f))
			f.wantUnchanged(confirmed, fault.Aborted, difference)
		})
	}
}

func TestSmallerLossThanConfirmed(t *testing.T) {
	f := newFixture(rig.New(t), rig.Request("v", volume.NFS))
	rig.Must(t, f.Pool.TakeSnapshot(dataset+"@auto"))
	confirmed := f.plan("s").Request(true)
	rig.Must(t, f.Pool.Destroy(t.Context(), dataset+"@auto"))
	rig.Must(t, f.apply(confirmed))
	f.WantData("v", volume.NFS, "old")
}

func TestSnapshotDuringTheRollbackSurvives(t *testing.T) {
	t.Run("during the unmount", func(t *testing.T) {
		f := newFixture(rig.New(t), rig.Request("v", volume.NFS))
		rig.Must(t, f.Pool.TakeSnapshot(dataset+"@auto"))
		confirmed := f.plan("s").Request(true)
		f.Pool.Observe(func(c fakezfs.Call) {
			if c.Verb == "unmount" {
				rig.Must(t, f.Pool.TakeSnapshot(dataset+"@late"))
			}
		})
		rig.WantKind(t, f.apply(confirmed), fault.Aborted, "@late is new")
		f.WantDatasets("v", "v@auto", "v@late", "v@s")
		if f.Property(dataset, "mounted") != "yes" {
			t.Error("the filesystem is no longer mounted")
		}
	})
	t.Run("at the last moment", func(t *testing.T) {
		f := newFixture(rig.New(t), thick(volume.ISCSI))
		f.expand(2 * rig.GiB)
		space := f.space()
		f.beforeRollback(func() { rig.Must(t, f.Pool.TakeSnapshot(dataset+"@late")) })
		rig.WantKind(t, f.apply(f.plan("s").Request(true)), fault.Aborted, "just taken a snapshot")
		f.WantDatasets("v", "v@late", "v@s")
		f.WantData("v", volume.ISCSI, "new")
		f.wantSpace(space)
	})
}

func TestNewerSnapshotMayVanishAfterTheLastCheck(t *testing.T) {
	f := newFixture(rig.New(t), thick(volume.NFS))
	rig.Must(t, f.Pool.TakeSnapshot(dataset+"@auto"))
	confirmed, checks := f.plan("s").Request(true), 0
	f.Pool.Observe(func(c fakezfs.Call) {
		if c.Verb == "history" {
			if checks++; checks == 2 {
				rig.Must(t, f.Pool.Destroy(t.Context(), dataset+"@auto"))
			}
		}
	})
	rig.Must(t, f.apply(confirmed))
	f.WantDatasets("v", "v@s")
}

func TestCallsDuringARollback(t *testing.T) {
	eachProtocol(t, func(t *testing.T, f fixture) {
		f.beforeRollback(func() {
			_, published := f.Publish(t.Context(), rig.To(f.v, rig.NodeA))
			_, taken := f.CreateSnapshot(t.Context(), "late", f.v.ID, nil)
			for _, err := range []error{published, taken, f.Delete(t.Context(), f.v.ID)} {
				rig.WantKind(t, err, fault.Busy)
			}
		})
		f.wantRolledBack()
		f.WantOpened()
	})
}

// Whichever call wins, the data never changes under a node.
func TestRaceWithAPublish(t *testing.T) {
	eachProtocol(t, func(t *testing.T, f fixture) {
		for range 20 {
			confirmed := f.plan("s").Request(false)
			var both sync.WaitGroup
			both.Go(func() {
				if err := f.apply(confirmed); err != nil && !errors.Is(err, fault.Busy) {
					rig.WantKind(t, err, fault.Precondition, "published")
				}
			})
			poll.Retry(t, "the publication", func() error {
				_, err := f.Publish(t.Context(), rig.To(f.v, rig.NodeA))
				return err
			})
			atPublish := f.Pool.Rollbacks()
			both.Wait()
			if f.Pool.Rollbacks() != atPublish {
				t.Fatal("a published volume was rolled back")
			}
			rig.Must(t, f.Unpublish(t.Context(), f.v.ID, ""))
		}
	})
}

// newShrinkingFixture has a zvol that is larger than its snapshot, and newer objects of another tool.
// ZFS shrinks its reservation too, because that equals the size.
func newShrinkingFixture(t *testing.T) fixture {
	f := newFixture(rig.New(t), thick(volume.ISCSI))
	f.expand(2 * rig.GiB)
	rig.Must(t, errors.Join(f.Pool.Put(dataset, "refreservation", "2G"), f.Pool.TakeSnapshot(dataset+"@auto"), f.Pool.Bookmark(dataset+"@auto", "cursor")))
	return f
}

func TestCrashAtEachStep(t *testing.T) {
	recoveries := map[string]func(f fixture){
		"restart": func(f fixture) { f.Start() },
		"publish": func(f fixture) { f.MustPublish(rig.To(f.v, rig.NodeA)) },
		"repeat":  fixture.wantRolledBack,
	}
	interruptions := map[string]func(z *fakezfs.ZFS, n int){
		"killed":      func(z *fakezfs.ZFS, n int) { z.CutAfter(n, rig.ErrKilled) },
		"result lost": func(z *fakezfs.ZFS, n int) { z.FailAfterNth(n+1, rig.ErrKilled) },
	}
	whole := newShrinkingFixture(t)
	space, request := whole.space(), whole.plan("s").Request(true)
	steps := -whole.Pool.Calls()
	rig.Must(t, whole.apply(request))
	steps += whole.Pool.Calls()
	shrunk := 0
	for n := range steps {
		for how, interrupt := range interruptions {
			for name, recovery := range recoveries {
				t.Run(fmt.Sprint(how, " after ", n, " then ", name), func(t *testing.T) {
					f := newShrinkingFixture(t)
					request := f.plan("s").Request(true)
					interrupt(f.Pool, n)
					applied, err := f.Reverter().Apply(t.Context(), request)
					f.Pool.Heal()
					if err == nil && len(applied.Warnings) == 0 {
						f.wantSpace(space)
						f.WantData("v", volume.ISCSI, "old")
					}
					if f.Pool.VolumeBytes(dataset) < 2*rig.GiB {
						shrunk++
					}
					if v, err := f.Get(t.Context(), f.v.ID); err != nil || v.CapacityBytes != 2*rig.GiB {
						t.Errorf("the volume reports %d bytes: %v", v.CapacityBytes, err)
					}
					recovery(f)
					f.wantSpace(space)
					f.WantData("v", volume.ISCSI, []string{"new", "old"}[min(f.Pool.Rollbacks(), 1)])
				})
			}
		}
	}
	if shrunk == 0 {
		t.Error("no interruption left a shrunken zvol")
	}
}

// crashAfterRollback leaves the zvol with the size of its snapshot.
func (f fixture) crashAfterRollback() {
	f.Pool.Observe(func(c fakezfs.Call) {
		if c.Verb == "rollback" {
			f.Pool.CutAfter(0, rig.ErrKilled)
		}
	})
	applied, err := f.Reverter().Apply(f.T.Context(), f.plan("s").Request(true))
	f.Pool.Observe(nil)
	f.Pool.Heal()
	if err != nil || len(applied.Warnings) != 1 || f.Pool.VolumeBytes(dataset) != rig.GiB {
		f.T.Fatalf("the zvol has %d bytes after the crash: %q, %v", f.Pool.VolumeBytes(dataset), applied.Warnings, err)
	}
}

func TestCallsAfterACrash(t *testing.T) {
	wantBytes := func(f fixture, name string, want int64) {
		f.T.Helper()
		rig.Must(f.T, f.Reconcile(f.T.Context()))
		d, err := f.Pool.Get(f.T.Context(), rig.Parent+"/"+name)
		if _, marked := d.Own(volume.PropRollback); err != nil || d.Bytes("volsize") != want || name == "v" && d.Bytes("refreservation") < want || marked {
			f.T.Errorf("%s has %d bytes and reserves %d, want %d: %v", name, d.Bytes("volsize"), d.Bytes("refreservation"), want, err)
		}
	}
	for name, call := range map[string]func(f fixture){
		"expand": func(f fixture) {
			f.expand(3 * rig.GiB)
			wantBytes(f, "v", 3*rig.GiB)
		},
		"snapshot and clone": func(f fixture) {
			f.MustCreate(rig.From(rig.Request("w", volume.ISCSI), rig.OfSnapshot(f.MustSnapshot("later", f.v.ID).ID)))
			wantBytes(f, "w", 2*rig.GiB)
		},
		"trash": func(f fixture) {
			f.DeleteAll("v")
			f.Restore("v")
			wantBytes(f, "v", 2*rig.GiB)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(rig.New(t), rig.KeptFor7d(thick(volume.ISCSI)))
			f.expand(2 * rig.GiB)
			f.crashAfterRollback()
			call(f)
		})
	}
}

func TestReservationReturnsWhenThePoolHasRoom(t *testing.T) {
	f := newShrinkingFixture(t)
	space := f.space()
	f.crashAfterRollback()
	rig.Must(t, f.Pool.Put(rig.Parent, "quota", "1500M"))
	f.MustPublish(rig.To(f.v, rig.NodeA))
	if got := f.Pool.VolumeBytes(dataset); got != 2*rig.GiB {
		t.Errorf("the published zvol has %d bytes", got)
	}
	rig.Must(t, errors.Join(f.Pool.Put(rig.Parent, "quota", "none"), f.Reconcile(t.Context())))
	f.wantSpace(space)
}

func TestEncryptedVolume(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		plugin := e.AddKMS("a")
		f := newFixture(e, rig.Encrypted("v", protocol, "relock", "onUnpublish"))
		clone := f.MustCreate(rig.From(rig.Encrypted("clone", protocol, "relock", "onUnpublish"), rig.OfSnapshot("tank/v@s")))
		f.expand(2 * rig.GiB)
		space := f.space()
		f.WantKeyAction(keyring.Rekey, f.v.ID, "rekeyed rekeyed")
		f.WantKeyLoaded("v", false)
		f.wantRolledBack()
		f.wantSpace(space)
		f.WantKeyLoaded("v", false)
		f.WantKeysVerified()

		// The clone's node keeps the shared key loaded.
		f.MustPublish(rig.To(clone, rig.NodeB))
		f.wantRolledBack()
		f.WantKeyLoaded("clone", true)
		f.WantHealth(clone.ID)

		// The clone has the key of its origin, and can be rolled back itself.
		f.WriteData("clone", protocol, "first")
		f.MustSnapshot("of-clone", clone.ID)
		f.WriteData("clone", protocol, "second")
		rig.Must(t, f.Unpublish(t.Context(), clone.ID, ""))
		ofClone := fixture{e, clone, protocol}
		rig.Must(t, f.apply(ofClone.plan("of-clone").Request(false)))
		f.WantData("clone", protocol, "first")

		plugin.Replace()
		rig.Must(t, f.Pool.TakeSnapshot(dataset+"@auto"))
		rig.WantKind(t, f.apply(f.plan("s").Request(true)), fault.Precondition, "cannot unlock")
		if !slices.Contains(f.history(), "@auto") {
			t.Error("a snapshot was destroyed without the key")
		}
	})
}

func TestLockedZvolGetsItsSizeAfterAPowerLoss(t *testing.T) {
	f := newFixture(rig.New(t, rig.WithKMS(t)), rig.Encrypted("v", volume.ISCSI, "relock", "onUnpublish"))
	f.expand(2 * rig.GiB)
	space := f.space()
	f.crashAfterRollback()
	f.PowerCycle()
	f.wantSpace(space)
	f.WantKeyLoaded("v", false)
}

func TestKeyOfAnAdministrator(t *testing.T) {
	f := newFixture(rig.New(t), rig.Request("v", volume.ISCSI))
	confirmed := f.plan("s").Request(false)
	rig.Must(t, f.Pool.LockKey(dataset))
	f.wantUnchanged(confirmed, fault.Precondition, "zfs load-key")
	_, err := f.Reverter().Plan(t.Context(), rollback.Target{VolumeID: f.v.ID, Snapshot: "s"})
	rig.WantKind(t, err, fault.Precondition, "zfs load-key")
}

// The trash gives the shrunken zvol an automatic reservation, which zfs(8) raises with the size.
func TestSizeReturnsInAFullPool(t *testing.T) {
	f := newFixture(rig.New(t), rig.KeptFor7d(thick(volume.ISCSI)))
	f.expand(2 * rig.GiB)
	f.crashAfterRollback()
	f.DeleteAll("v")
	f.Restore("v")
	rig.Must(t, f.Pool.Put(rig.Parent, "quota", "1500M"))
	f.MustPublish(rig.To(f.v, rig.NodeA))
	if got := f.Pool.VolumeBytes(dataset); got != 2*rig.GiB {
		t.Errorf("the published zvol has %d bytes", got)
	}
}
