package adopt_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/adopt"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// backups is the dataset that receives replicas.
const backups = "tank/backup"

// newBackupEnv returns a host with a KMS, and a replica of the parent without its volumes.
func newBackupEnv(t *testing.T) (*rig.Env, *fakekms.Plugin) {
	e := rig.New(t)
	rig.Must(t, errors.Join(e.Pool.Make(backups, zfs.Setting{Name: "tarn:driver", Value: rig.Driver}), e.Pool.Receive(backups)))
	return e, e.AddKMS("a")
}

// mustAdopt adopts a dataset without any further argument, and returns the warnings.
func mustAdopt(e *rig.Env, dataset, name string) (v volume.Volume, warnings string) {
	e.T.Helper()
	v, err := e.PassiveService().NewAdopter(e.Devices()).Adopt(e.T.Context(), adopt.Request{Dataset: dataset, Name: name, Warn: func(line string) { warnings += line }})
	rig.Must(e.T, err)
	return v, warnings
}

func recoverable(e *rig.Env, id string) record.Recoverable {
	e.T.Helper()
	v, err := e.PassiveService().NewFinder(e.Node).Recoverable(e.T.Context(), id)
	rig.Must(e.T, err)
	return v
}

func TestAdoptedReplicaKeepsItsVolume(t *testing.T) {
	for _, place := range []string{backups, rig.Parent, rig.Parent + "/nested"} {
		for _, name := range []string{"v", "a name that is mapped"} {
			t.Run(place+" "+name, func(t *testing.T) {
				e, _ := newBackupEnv(t)
				rig.Must(t, e.Pool.Make(rig.Parent+"/nested"))
				r := rig.With(rig.With(rig.With(rig.OwnedBy("data", "shop", "pvc-1"), "squash", "root"), "mountOptions", "nconnect=4"), "encryption", "on")
				r.Name = name
				v, component := e.MustCreate(r), volume.NameComponent(name)
				e.WriteData(component, volume.NFS, "orders")
				e.MustPublish(rig.To(v, rig.NodeA))
				before := recoverable(e, v.ID)
				e.Replicate(component, "tank/in-transit")
				rig.Must(t, errors.Join(e.Unpublish(t.Context(), v.ID, ""), e.Delete(t.Context(), v.ID), e.Pool.Rename(t.Context(), "tank/in-transit", place+"/"+component)))

				adopted, warnings := mustAdopt(e, place+"/"+component, "")
				after := recoverable(e, adopted.ID)
				if after.UUID == before.UUID || warnings != "" {
					t.Errorf("the UUID is %s, and the warnings are %q", after.UUID, warnings)
				}
				if before.UUID, before.Nodes = after.UUID, nil; fmt.Sprint(after) != fmt.Sprint(before) {
					t.Errorf("got %+v, want %+v", after, before)
				}
				e.MustCreate(r) // all parameters still match
				e.PowerCycle()
				e.MustPublish(rig.To(v, rig.NodeB))
				e.WantData(component, volume.NFS, "orders")
			})
		}
	}
}

// The replica is a volume of its own beside its published original, which keeps its objects.
func TestAdoptBesideTheOriginal(t *testing.T) {
	for _, at := range []string{backups + "/v", rig.Parent + "/replica"} {
		e, _ := newBackupEnv(t)
		v := e.MustCreate(rig.OwnedBy("data", "shop", "pvc-1"))
		e.MustPublish(rig.To(v, rig.NodeA))
		snap := e.MustSnapshot("s", v.ID)
		e.Replicate("v", at)
		adopted, _ := mustAdopt(e, at, "x")
		e.MustPublish(rig.To(adopted, rig.NodeB))
		rig.Must(t, e.Reconcile(t.Context()))
		e.WantOpened("v 192.0.2.21 rw", "x 192.0.2.22 rw")
		if o := recoverable(e, adopted.ID).Owner; o.String() != "shop/data" || o.Volume != "" {
			t.Errorf("the owner is %+v", o)
		}
		if again := e.MustSnapshot("s", v.ID); again != snap {
			t.Errorf("got %+v, want %+v", again, snap)
		}
	}
}

func TestAdoptedZvolKeepsItsUse(t *testing.T) {
	for _, c := range []volume.Capability{rig.AsBlock(volume.MultiNodeMultiWriter), {Type: volume.Mount, Mode: volume.SingleNodeSingleWriter, FSType: "xfs"}} {
		e, _ := newBackupEnv(t)
		r := rig.Sized(rig.With(rig.Request("v", volume.ISCSI), "thin", "false"), rig.GiB+1, 0)
		r.Capabilities = []volume.Capability{c}
		before := recoverable(e, e.MustCreate(r).ID)
		rig.Must(t, errors.Join(e.Pool.Put(rig.Parent+"/v", "refreservation", "none"), e.Pool.Receive(rig.Parent+"/v"), e.ZFS().Rename(t.Context(), rig.Parent+"/v", backups+"/v")))
		v, _ := mustAdopt(e, backups+"/v", "")
		if after := recoverable(e, v.ID); fmt.Sprint(after.Capabilities, after.Context) != fmt.Sprint(before.Capabilities, before.Context) {
			t.Errorf("got %+v, want %+v", after, before)
		}
		if e.Property(rig.Parent+"/v", "refreservation") == "0" || e.MustSnapshot("s", v.ID).SizeBytes != rig.GiB+1 {
			t.Error("the reservation or the claimed size is missing")
		}
	}
}

func TestReservationOfAReplicaEvictsNoVolumeWithRebind(t *testing.T) {
	e, _ := newBackupEnv(t)
	e.MustCreate(rig.Sized(rig.With(rig.Request("v", volume.NFS), "thin", "false"), 895*rig.MiB, 0))
	rig.Must(t, errors.Join(e.Pool.Put(rig.Parent+"/v", "refreservation", "none"), e.Pool.Replicate(rig.Parent+"/v", backups+"/v", "")))
	e.DeleteAll("v")
	rig.Must(t, e.Pool.Put(rig.Parent, "quota", fmt.Sprint(1000*rig.MiB)))
	e.Fill(rig.With(rig.Request("guarded", volume.NFS), "rebind", "true"), 100*rig.MiB)
	e.DeleteAll("guarded")
	if _, warnings := mustAdopt(e, backups+"/v", ""); !strings.Contains(warnings, "no room for the reservation") {
		t.Errorf("got the warnings %q", warnings)
	}
	e.WantTrash("guarded")
}

func TestAdoptTheReplicaOfATombstone(t *testing.T) {
	e, _ := newBackupEnv(t)
	e.PutInTrash("v", 1)
	entry := e.Trashed("v")
	replica := backups + "/v." + entry.UUID
	rig.Must(t, errors.Join(e.Pool.Replicate(entry.Dataset, replica, ""), e.Trash().Discard(t.Context(), entry)))
	if v, _ := mustAdopt(e, replica, ""); v.ID != "tank/v" || e.Property(rig.Parent+"/v", "tarn:deleted") != "" {
		t.Errorf("got %+v", v)
	}
	e.DeleteAll("v")
	e.WantTrash("v")
}

// ZFS does not receive the quota of a filesystem that has exceeded it.
func TestAdoptTheReplicaOfAFullVolume(t *testing.T) {
	e, _ := newBackupEnv(t)
	e.Fill(rig.Request("v", volume.NFS), rig.GiB-rig.MiB)
	e.Replicate("v", backups+"/v")
	rig.Must(t, errors.Join(e.Pool.Put(backups+"/v", "refquota", "none"), e.Pool.Write(backups+"/v", rig.MiB)))
	if v, _ := mustAdopt(e, backups+"/v", "x"); v.CapacityBytes <= rig.GiB || v.CapacityBytes > rig.GiB+2*rig.MiB {
		t.Errorf("got %+v", v)
	}
}

func TestAdoptTakesNoVolumeFromADriver(t *testing.T) {
	e, _ := newBackupEnv(t)
	v := e.MustCreate(rig.Request("v", volume.NFS))
	refused := func(dataset string, kind error) {
		t.Helper()
		_, err := e.PassiveService().NewAdopter(e.Devices()).Adopt(t.Context(), adopt.Request{Dataset: dataset, Name: "x"})
		rig.WantKind(t, err, kind)
	}
	e.Replicate("v", rig.Parent+"/.tombstones/r")
	refused(rig.Parent+"/.tombstones/r", fault.Precondition)
	e.Replicate("v", backups+"/v")
	rig.Must(t, e.Pool.Receive(rig.Parent+"/v"))
	e.MustPublish(rig.To(v, rig.NodeA))
	refused(rig.Parent+"/v", fault.Exists)

	cfg := e.Config
	cfg.Pools = slices.Clone(cfg.Pools)
	cfg.Pools[0].Parent, cfg.Exporters = backups, nil
	rig.Only(volume.NFS)(&cfg)
	other, err := controller.New(cfg)
	rig.Must(t, err)
	rig.Must(t, errors.Join(other.Reconcile(t.Context()), other.Close()))
	refused(backups+"/v", fault.Precondition)
}

// replicateFamily creates the encrypted volume "v" and its clone "c", and replicates both.
func replicateFamily(e *rig.Env) {
	e.T.Helper()
	e.MustCreate(rig.Encrypted("v", volume.NFS))
	e.WriteData("v", volume.NFS, "origin")
	e.MustCreate(rig.From(rig.With(rig.Request("c", volume.NFS), "zfs.compression", "zstd"), rig.OfVolume("tank/v")))
	e.WriteData("c", volume.NFS, "clone")
	e.MustSnapshot("s", "tank/c")
	e.Replicate("v", backups+"/v")
	rig.Must(e.T, e.Pool.Replicate(rig.Parent+"/c", backups+"/c", strings.Replace(e.Property(rig.Parent+"/c", "origin"), rig.Parent, backups, 1)))
}

func deleteFamily(e *rig.Env) {
	e.T.Helper()
	rig.Must(e.T, e.DeleteSnapshot(e.T.Context(), "tank/c@s"))
	e.DeleteAll("v", "c")
	rig.Must(e.T, e.Reconcile(e.T.Context()))
	e.WantDatasets()
}

func wantFamilyRestored(e *rig.Env) {
	e.T.Helper()
	e.PowerCycle()
	e.WantKeysVerified()
	for name, data := range map[string]string{"v": "origin", "c": "clone"} {
		e.MustPublish(rig.To(volume.Volume{ID: "tank/" + name}, rig.NodeA))
		e.WantData(name, volume.NFS, data)
	}
	e.WantSnapshots("tank/c@s")
	if got := e.Property(rig.Parent+"/c", "compression"); got != "zstd" {
		e.T.Errorf("compression is %q", got)
	}
	if left := slices.DeleteFunc(e.Pool.Names(), func(n string) bool { return !strings.HasPrefix(n, backups+"/") && !strings.HasSuffix(n, ".move") }); len(left) > 0 {
		e.T.Errorf("left behind: %q", left)
	}
}

func TestAdoptTheReplicaOfAnEncryptedClone(t *testing.T) {
	for _, order := range []string{"vc", "cv"} {
		for _, rekeyed := range []bool{false, true} {
			t.Run(fmt.Sprint(order, " ", rekeyed), func(t *testing.T) {
				e, plugin := newBackupEnv(t)
				plugin.Set(fakekms.Behavior{Annotations: map[string][]byte{"example.com": make([]byte, 10<<10)}})
				replicateFamily(e)
				if rekeyed { // the next stream of the clone changes the key of both replicas, and the record of one
					old := e.Pool.KeyOf(rig.Parent + "/c")
					e.DeleteAll("v")
					e.WantKeyAction(keyring.Rekey, "tank/c", "rekeyed rekeyed")
					root := backups + "/v"
					rig.Must(t, errors.Join(e.Pool.LoadKey(t.Context(), root, old), e.Pool.ChangeKey(t.Context(), root, e.Pool.KeyOf(rig.Parent+"/c")), e.Pool.UnloadKey(t.Context(), root)))
					for name, value := range e.OwnProperties("c", "tarn:key") {
						rig.Must(t, e.Pool.Put(backups+"/c", name, value))
					}
					d, err := e.Pool.Get(t.Context(), rig.Parent+"/c")
					rig.Must(t, err)
					for _, name := range d.OwnPropertyNames("tarn:key.") {
						rig.Must(t, e.Pool.Put(backups+"/c", name, e.Property(d.Name, name)))
					}
				}
				deleteFamily(e)
				for i, name := range order {
					_, warnings := mustAdopt(e, backups+"/"+string(name), "")
					if strings.Contains(warnings, "is a clone of "+backups+"/v") != (i == 0 && name == 'c') {
						t.Errorf("%c: the warnings are %q", name, warnings)
					}
					if got := e.Property(rig.Parent+"/"+string(name), "tarn:key"); got != e.Property(e.Property(rig.Parent+"/"+string(name), "encryptionroot"), "tarn:key") {
						t.Errorf("the root has another record than %s", got)
					}
				}
				wantFamilyRestored(e)
				for _, name := range []string{"v", "c"} {
					rig.Must(t, e.Unpublish(t.Context(), "tank/"+name, ""))
				}
				deleteFamily(e)
			})
		}
	}
}

func TestAdoptOfAnEncryptedCloneIsInterrupted(t *testing.T) {
	for step := 0; ; step++ {
		e, _ := newBackupEnv(t)
		replicateFamily(e)
		deleteFamily(e)
		e.Pool.CutAfter(step, errors.New("killed"))
		_, err := e.PassiveService().NewAdopter(e.Devices()).Adopt(t.Context(), adopt.Request{Dataset: backups + "/c"})
		e.Pool.Heal()
		rig.Must(t, e.Reconcile(t.Context()))
		if slices.Contains(e.Pool.Names(), backups+"/c") {
			mustAdopt(e, backups+"/c", "")
		}
		mustAdopt(e, backups+"/v", "")
		wantFamilyRestored(e)
		if err == nil {
			break
		}
	}
}

func TestAdoptKeepsACloneThatChangedMeanwhile(t *testing.T) {
	e, _ := newBackupEnv(t)
	replicateFamily(e)
	deleteFamily(e)
	e.Pool.Observe(func(c fakezfs.Call) {
		if c.Verb == "clone" {
			if err := e.Pool.Write(backups+"/c", rig.MiB); err != nil {
				t.Error(err)
			}
		}
	})
	if _, warnings := mustAdopt(e, backups+"/c", ""); !strings.Contains(warnings, "was kept") || !slices.Contains(e.Pool.Names(), backups+"/c") {
		t.Errorf("the warnings are %q", warnings)
	}
}

// The first writable mount of a raw replica can crash older kernel modules.
func TestRawReplicaIsAccountedBeforeItsMount(t *testing.T) {
	for _, adopt := range []bool{true, false} {
		e, _ := newBackupEnv(t)
		e.MustCreate(rig.Encrypted("v", volume.NFS))
		e.Replicate("v", rig.Parent+"/r")
		var calls []string
		e.Pool.Observe(func(c fakezfs.Call) {
			if c.Verb == "accounting" || c.Verb == "mount" {
				calls = append(calls, c.Verb)
			}
		})
		if adopt {
			mustAdopt(e, rig.Parent+"/r", "")
		}
		e.MustPublish(rig.To(volume.Volume{ID: "tank/r"}, rig.NodeA))
		if !slices.Equal(calls, []string{"accounting", "mount"}) {
			t.Errorf("got %q", calls)
		}
	}
}

// A replica in the parent that was never adopted has the UUID of its original.
func TestReplicaAndOriginalInTheTrash(t *testing.T) {
	e := rig.New(t)
	e.PutInTrash("v", 1)
	rig.Must(t, errors.Join(e.Pool.Replicate(e.Trashed("v").Dataset, rig.Parent+"/v", ""), e.Pool.Replicate(e.Trashed("v").Dataset, rig.Parent+"/w", "")))
	e.DeleteAll("v", "w")
	e.WantTrash("v", "v", "w")
}

func TestSnapshotOfARestoredVolumeAndItsTombstone(t *testing.T) {
	e, _ := newBackupEnv(t)
	snap := e.MustSnapshot("s", e.MustCreate(rig.Request("v", volume.NFS)).ID)
	e.Replicate("v", backups+"/v")
	e.DeleteAll("v")
	mustAdopt(e, backups+"/v", "")
	rig.Must(t, e.Reconcile(t.Context()))
	e.WantSnapshots(snap.ID)
	rig.Must(t, e.DeleteSnapshot(t.Context(), snap.ID))
	e.WantDatasets("v")
}

// A backup tool can set the properties of a copy locally, including the publications.
func TestPublishedCopyDoesNotTakeOverTheExport(t *testing.T) {
	e := rig.New(t)
	e.MustPublish(rig.To(e.MustCreate(rig.Request("v", volume.NFS)), rig.NodeA))
	e.Replicate("v", rig.Parent+"/z")
	rig.Must(t, e.Pool.Put(rig.Parent+"/z", "tarn:node.worker-a", e.Property(rig.Parent+"/v", "tarn:node.worker-a")))
	for range 20 {
		rig.Must(t, e.Reconcile(t.Context()))
		e.WantOpened("v 192.0.2.21 rw")
	}
}

// A resumed stream brings data without properties.
func TestReceivedContentMarkIsNotTrusted(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", volume.ISCSI))
	rig.Must(t, e.Pool.Receive(rig.Parent+"/v"))
	e.WriteData("v", volume.ISCSI, "orders")
	if got := e.MustPublish(rig.To(v, rig.NodeA))["format"]; got == "" {
		t.Error("the node may format the volume")
	}
}
