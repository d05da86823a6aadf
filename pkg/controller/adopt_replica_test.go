package controller_test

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
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
)

// backups is the dataset that receives replicas.
const backups = "tank/backup"

// newBackupEnv returns a host with a KMS, and a replica of the parent without its volumes.
func newBackupEnv(t *testing.T) (*env, *fakekms.Plugin) {
	e := newEnv(t)
	must(t, errors.Join(e.Pool.Make(backups, zfs.Setting{Name: "tarn:driver", Value: driver}), e.Pool.Receive(backups)))
	return e, e.addKMS("a")
}

func (e *env) replicate(name, to string) {
	e.t.Helper()
	must(e.t, e.Pool.Replicate(parent+"/"+name, to, ""))
}

// adopt adopts a dataset without any further argument, and returns the warnings.
func (e *env) adopt(dataset, name string) (v volume.Volume, warnings string) {
	e.t.Helper()
	v, err := e.look().NewAdopter(e.devices()).Adopt(e.t.Context(), adopt.Request{Dataset: dataset, Name: name, Warn: func(line string) { warnings += line }})
	must(e.t, err)
	return v, warnings
}

func (e *env) recoverable(id string) record.Recoverable {
	e.t.Helper()
	v, err := e.look().NewFinder(e.node).Recoverable(e.t.Context(), id)
	must(e.t, err)
	return v
}

func (e *env) property(dataset, name string) string {
	e.t.Helper()
	d, err := e.Pool.Get(e.t.Context(), dataset)
	must(e.t, err)
	value, _ := d.Value(name)
	return value
}

func TestAdoptedReplicaKeepsItsVolume(t *testing.T) {
	for _, place := range []string{backups, parent, parent + "/nested"} {
		for _, name := range []string{"v", "a name that is mapped"} {
			t.Run(place+" "+name, func(t *testing.T) {
				e, _ := newBackupEnv(t)
				must(t, e.Pool.Make(parent+"/nested"))
				r := with(with(with(ownedBy("data", "shop", "pvc-1"), "squash", "root"), "mountOptions", "nconnect=4"), "encryption", "on")
				r.Name = name
				v, component := e.create(r), volume.NameComponent(name)
				e.write(component, volume.NFS, "orders")
				e.publish(to(v, nodeA))
				before := e.recoverable(v.ID)
				e.replicate(component, "tank/in-transit")
				must(t, errors.Join(e.Unpublish(t.Context(), v.ID, ""), e.Delete(t.Context(), v.ID), e.Pool.Rename(t.Context(), "tank/in-transit", place+"/"+component)))

				adopted, warnings := e.adopt(place+"/"+component, "")
				after := e.recoverable(adopted.ID)
				if after.UUID == before.UUID || warnings != "" {
					t.Errorf("the UUID is %s, and the warnings are %q", after.UUID, warnings)
				}
				if before.UUID, before.Nodes = after.UUID, nil; fmt.Sprint(after) != fmt.Sprint(before) {
					t.Errorf("got %+v, want %+v", after, before)
				}
				e.create(r) // all parameters still match
				e.powerCycle()
				e.publish(to(v, nodeB))
				e.wantData(component, volume.NFS, "orders")
			})
		}
	}
}

// The replica is a volume of its own beside its published original, which keeps its objects.
func TestAdoptBesideTheOriginal(t *testing.T) {
	for _, at := range []string{backups + "/v", parent + "/replica"} {
		e, _ := newBackupEnv(t)
		v := e.create(ownedBy("data", "shop", "pvc-1"))
		e.publish(to(v, nodeA))
		snap := e.snapshot("s", v.ID)
		e.replicate("v", at)
		adopted, _ := e.adopt(at, "x")
		e.publish(to(adopted, nodeB))
		must(t, e.Reconcile(t.Context()))
		e.wantOpened("v 192.0.2.21 rw", "x 192.0.2.22 rw")
		if o := e.recoverable(adopted.ID).Owner; o.String() != "shop/data" || o.Volume != "" {
			t.Errorf("the owner is %+v", o)
		}
		if again := e.snapshot("s", v.ID); again != snap {
			t.Errorf("got %+v, want %+v", again, snap)
		}
	}
}

func TestAdoptedZvolKeepsItsUse(t *testing.T) {
	for _, c := range []volume.Capability{asBlock(volume.MultiNodeMultiWriter), {Type: volume.Mount, Mode: volume.SingleNodeSingleWriter, FSType: "xfs"}} {
		e, _ := newBackupEnv(t)
		r := sized(with(request("v", volume.ISCSI), "thin", "false"), gib+1, 0)
		r.Capabilities = []volume.Capability{c}
		before := e.recoverable(e.create(r).ID)
		must(t, errors.Join(e.Pool.Put(parent+"/v", "refreservation", "none"), e.Pool.Receive(parent+"/v"), e.ZFS().Rename(t.Context(), parent+"/v", backups+"/v")))
		v, _ := e.adopt(backups+"/v", "")
		if after := e.recoverable(v.ID); fmt.Sprint(after.Capabilities, after.Context) != fmt.Sprint(before.Capabilities, before.Context) {
			t.Errorf("got %+v, want %+v", after, before)
		}
		if e.property(parent+"/v", "refreservation") == "0" || e.snapshot("s", v.ID).SizeBytes != gib+1 {
			t.Error("the reservation or the claimed size is missing")
		}
	}
}

func TestAdoptTheReplicaOfATombstone(t *testing.T) {
	e, _ := newBackupEnv(t)
	e.trash("v", 1)
	entry := e.trashed("v")
	replica := backups + "/v." + entry.UUID
	must(t, errors.Join(e.Pool.Replicate(entry.Dataset, replica, ""), e.Trash().Discard(t.Context(), entry)))
	if v, _ := e.adopt(replica, ""); v.ID != "tank/v" || e.property(parent+"/v", "tarn:deleted") != "" {
		t.Errorf("got %+v", v)
	}
	e.deleteAll("v")
	e.wantTrash("v")
}

// ZFS does not receive the quota of a filesystem that has exceeded it.
func TestAdoptTheReplicaOfAFullVolume(t *testing.T) {
	e, _ := newBackupEnv(t)
	e.fill(request("v", volume.NFS), gib-mebibyte)
	e.replicate("v", backups+"/v")
	must(t, errors.Join(e.Pool.Put(backups+"/v", "refquota", "none"), e.Pool.Write(backups+"/v", mebibyte)))
	if v, _ := e.adopt(backups+"/v", "x"); v.CapacityBytes <= gib || v.CapacityBytes > gib+2*mebibyte {
		t.Errorf("got %+v", v)
	}
}

func TestAdoptTakesNoVolumeFromADriver(t *testing.T) {
	e, _ := newBackupEnv(t)
	v := e.create(request("v", volume.NFS))
	refused := func(dataset string, kind error) {
		t.Helper()
		_, err := e.look().NewAdopter(e.devices()).Adopt(t.Context(), adopt.Request{Dataset: dataset, Name: "x"})
		wantKind(t, err, kind)
	}
	e.replicate("v", parent+"/.tombstones/r")
	refused(parent+"/.tombstones/r", fault.Precondition)
	e.replicate("v", backups+"/v")
	must(t, e.Pool.Receive(parent+"/v"))
	e.publish(to(v, nodeA))
	refused(parent+"/v", fault.Exists)

	cfg := e.cfg
	cfg.Pools = slices.Clone(cfg.Pools)
	cfg.Pools[0].Parent, cfg.Exporters = backups, nil
	only(volume.NFS)(&cfg)
	other, err := controller.New(cfg)
	must(t, err)
	must(t, errors.Join(other.Reconcile(t.Context()), other.Close()))
	refused(backups+"/v", fault.Precondition)
}

// replicateFamily creates the encrypted volume "v" and its clone "c", and replicates both.
func (e *env) replicateFamily() {
	e.t.Helper()
	e.create(withKey("v", volume.NFS))
	e.write("v", volume.NFS, "origin")
	e.create(from(with(request("c", volume.NFS), "zfs.compression", "zstd"), ofVolume("tank/v")))
	e.write("c", volume.NFS, "clone")
	e.snapshot("s", "tank/c")
	e.replicate("v", backups+"/v")
	must(e.t, e.Pool.Replicate(parent+"/c", backups+"/c", strings.Replace(e.property(parent+"/c", "origin"), parent, backups, 1)))
}

func (e *env) deleteFamily() {
	e.t.Helper()
	must(e.t, e.DeleteSnapshot(e.t.Context(), "tank/c@s"))
	e.deleteAll("v", "c")
	must(e.t, e.Reconcile(e.t.Context()))
	e.wantDatasets()
}

func (e *env) wantFamilyRestored() {
	e.t.Helper()
	e.powerCycle()
	keyedHost{env: e}.wantVerified()
	for name, data := range map[string]string{"v": "origin", "c": "clone"} {
		e.publish(to(volume.Volume{ID: "tank/" + name}, nodeA))
		e.wantData(name, volume.NFS, data)
	}
	e.wantSnapshots("tank/c@s")
	if got := e.property(parent+"/c", "compression"); got != "zstd" {
		e.t.Errorf("compression is %q", got)
	}
	if left := slices.DeleteFunc(e.Pool.Names(), func(n string) bool { return !strings.HasPrefix(n, backups+"/") && !strings.HasSuffix(n, ".move") }); len(left) > 0 {
		e.t.Errorf("left behind: %q", left)
	}
}

func TestAdoptTheReplicaOfAnEncryptedClone(t *testing.T) {
	for _, order := range []string{"vc", "cv"} {
		for _, rekeyed := range []bool{false, true} {
			t.Run(fmt.Sprint(order, " ", rekeyed), func(t *testing.T) {
				e, plugin := newBackupEnv(t)
				plugin.Set(fakekms.Behavior{Annotations: map[string][]byte{"example.com": make([]byte, 10<<10)}})
				e.replicateFamily()
				if rekeyed { // the next stream of the clone changes the key of both replicas, and the record of one
					old := e.Pool.KeyOf(parent + "/c")
					e.deleteAll("v")
					keyedHost{env: e}.want(keyring.Rekey, "tank/c", "rekeyed rekeyed")
					root := backups + "/v"
					must(t, errors.Join(e.Pool.LoadKey(t.Context(), root, old), e.Pool.ChangeKey(t.Context(), root, e.Pool.KeyOf(parent+"/c")), e.Pool.UnloadKey(t.Context(), root)))
					for name, value := range e.own("c", "tarn:key") {
						must(t, e.Pool.Put(backups+"/c", name, value))
					}
					d, err := e.Pool.Get(t.Context(), parent+"/c")
					must(t, err)
					for _, name := range d.OwnPropertyNames("tarn:key.") {
						must(t, e.Pool.Put(backups+"/c", name, e.property(d.Name, name)))
					}
				}
				e.deleteFamily()
				for i, name := range order {
					_, warnings := e.adopt(backups+"/"+string(name), "")
					if strings.Contains(warnings, "is a clone of "+backups+"/v") != (i == 0 && name == 'c') {
						t.Errorf("%c: the warnings are %q", name, warnings)
					}
					if got := e.property(parent+"/"+string(name), "tarn:key"); got != e.property(e.property(parent+"/"+string(name), "encryptionroot"), "tarn:key") {
						t.Errorf("the root has another record than %s", got)
					}
				}
				e.wantFamilyRestored()
				for _, name := range []string{"v", "c"} {
					must(t, e.Unpublish(t.Context(), "tank/"+name, ""))
				}
				e.deleteFamily()
			})
		}
	}
}

func TestAdoptOfAnEncryptedCloneIsInterrupted(t *testing.T) {
	for step := 0; ; step++ {
		e, _ := newBackupEnv(t)
		e.replicateFamily()
		e.deleteFamily()
		e.Pool.CutAfter(step, errors.New("killed"))
		_, err := e.look().NewAdopter(e.devices()).Adopt(t.Context(), adopt.Request{Dataset: backups + "/c"})
		e.Pool.Heal()
		must(t, e.Reconcile(t.Context()))
		if slices.Contains(e.Pool.Names(), backups+"/c") {
			e.adopt(backups+"/c", "")
		}
		e.adopt(backups+"/v", "")
		e.wantFamilyRestored()
		if err == nil {
			break
		}
	}
}

func TestAdoptKeepsACloneThatChangedMeanwhile(t *testing.T) {
	e, _ := newBackupEnv(t)
	e.replicateFamily()
	e.deleteFamily()
	e.Pool.Observe(func(c fakezfs.Call) {
		if c.Verb == "clone" {
			if err := e.Pool.Write(backups+"/c", mebibyte); err != nil {
				t.Error(err)
			}
		}
	})
	if _, warnings := e.adopt(backups+"/c", ""); !strings.Contains(warnings, "was kept") || !slices.Contains(e.Pool.Names(), backups+"/c") {
		t.Errorf("the warnings are %q", warnings)
	}
}

// The first writable mount of a raw replica can crash older kernel modules.
func TestRawReplicaIsAccountedBeforeItsMount(t *testing.T) {
	for _, adopt := range []bool{true, false} {
		e, _ := newBackupEnv(t)
		e.create(withKey("v", volume.NFS))
		e.replicate("v", parent+"/r")
		var calls []string
		e.Pool.Observe(func(c fakezfs.Call) {
			if c.Verb == "accounting" || c.Verb == "mount" {
				calls = append(calls, c.Verb)
			}
		})
		if adopt {
			e.adopt(parent+"/r", "")
		}
		e.publish(to(volume.Volume{ID: "tank/r"}, nodeA))
		if !slices.Equal(calls, []string{"accounting", "mount"}) {
			t.Errorf("got %q", calls)
		}
	}
}

// A replica in the parent that was never adopted has the UUID of its original.
func TestReplicaAndOriginalInTheTrash(t *testing.T) {
	e := newEnv(t)
	e.trash("v", 1)
	must(t, errors.Join(e.Pool.Replicate(e.trashed("v").Dataset, parent+"/v", ""), e.Pool.Replicate(e.trashed("v").Dataset, parent+"/w", "")))
	e.deleteAll("v", "w")
	e.wantTrash("v", "v", "w")
}

func TestSnapshotOfARestoredVolumeAndItsTombstone(t *testing.T) {
	e, _ := newBackupEnv(t)
	snap := e.snapshot("s", e.create(request("v", volume.NFS)).ID)
	e.replicate("v", backups+"/v")
	e.deleteAll("v")
	e.adopt(backups+"/v", "")
	must(t, e.Reconcile(t.Context()))
	e.wantSnapshots(snap.ID)
	must(t, e.DeleteSnapshot(t.Context(), snap.ID))
	e.wantDatasets("v")
}

// A backup tool can set the properties of a copy locally, including the publications.
func TestPublishedCopyDoesNotTakeOverTheExport(t *testing.T) {
	e := newEnv(t)
	e.publish(to(e.create(request("v", volume.NFS)), nodeA))
	e.replicate("v", parent+"/z")
	must(t, e.Pool.Put(parent+"/z", "tarn:node.worker-a", e.property(parent+"/v", "tarn:node.worker-a")))
	for range 20 {
		must(t, e.Reconcile(t.Context()))
		e.wantOpened("v 192.0.2.21 rw")
	}
}

// A resumed stream brings data without properties.
func TestReceivedContentMarkIsNotTrusted(t *testing.T) {
	e := newEnv(t)
	v := e.create(request("v", volume.ISCSI))
	must(t, e.Pool.Receive(parent+"/v"))
	e.write("v", volume.ISCSI, "orders")
	if got := e.publish(to(v, nodeA))["format"]; got == "" {
		t.Error("the node may format the volume")
	}
}
