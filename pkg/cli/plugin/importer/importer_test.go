package importer

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
)

func kill() error { return errors.New("killed") }

func inWorld(t *testing.T, name string, test func(*world)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(newWorld(t)) }) })
}

func (w *world) want(key, names, want string) {
	w.t.Helper()
	if got := w.get(key, names); got != want {
		w.t.Errorf("%s of %s is %q, want %q", names, key, got, want)
	}
}

func (w *world) wantOutput(action Action, text string) {
	w.t.Helper()
	if out := w.run(action); !strings.Contains(out, text) {
		w.t.Fatalf("the output of %s lacks %q:\n%s", action, text, out)
	}
}

// complete runs a command, and expects the claim to be bound to the driver that has the dataset.
func (w *world) complete(action Action) {
	w.t.Helper()
	w.wantOutput(action, "<nil>")
	key, class, gone := newKey, "new", map[Action][]string{Undo: {newKey}, Finish: {oldKey, zvKey}}[action]
	if action == Undo {
		key, class = oldKey, "old"
	}
	if w.isMoved == (action == Undo) || w.hasSnapshot != (action == Import) || (w.get(key, "metadata annotations "+annotation) != "") != (action == Import) {
		w.t.Errorf("after %s: moved %t, snapshot %t, volume %v", action, w.isMoved, w.hasSnapshot, w.objects[key])
	}
	w.want(key, "spec claimRef uid", w.get(claimKey, "metadata uid"))
	w.want(key, "spec persistentVolumeReclaimPolicy", w.finalPolicy())
	w.want(claimKey, "spec storageClassName", class)
	w.want(claimKey, "metadata labels app", "db")
	w.want(claimKey, "metadata annotations "+annotation, "")
	if action == Import && w.objects[oldKey] != nil {
		w.want(oldKey, "status phase", "Released")
	}
	for _, key := range gone {
		w.want(key, "metadata name", "")
	}
}

// finalPolicy returns the reclaim policy of the claim's volume after a command.
func (w *world) finalPolicy() string {
	if w.wasReturned {
		return retain
	}
	return "Delete"
}

// atEachChange repeats a test for each change of a command. The test reports whether the command has got that far.
func atEachChange(t *testing.T, first Action, test func(w *world, number int) bool) {
	for number, goesOn := 0, true; goesOn; number++ {
		goesOn = false
		inWorld(t, fmt.Sprint(first, number), func(w *world) {
			if first != Import {
				w.complete(Import)
			}
			if goesOn = test(w, number); !goesOn && number < 5 {
				w.t.Error("the command has too few changes")
			}
		})
	}
}

var sequences = [][2]Action{{Import, Import}, {Import, Undo}, {Undo, Undo}, {Undo, Import}, {Finish, Finish}}

func TestCommandAfterAKill(t *testing.T) {
	for _, s := range sequences {
		atEachChange(t, s[0], func(w *world, number int) bool {
			defer w.complete(s[1])
			return w.runUntil(s[0], number, kill)
		})
	}
}

// A laptop sleeps in the middle of a command, and wakes after another one has done its work.
func TestOvertakenCommand(t *testing.T) {
	for _, s := range sequences[:4] {
		atEachChange(t, s[0], func(w *world, number int) bool {
			defer w.complete(Import)
			return w.runUntil(s[0], number, func() error { w.complete(s[1]); return nil })
		})
	}
}

func TestClaimKeepsItsMetadata(t *testing.T) {
	inWorld(t, "", func(w *world) {
		owners := w.get(claimKey, "metadata ownerReferences")
		w.complete(Import)
		w.want(claimKey, "metadata ownerReferences", owners)
		w.want(claimKey, "metadata annotations", "map[note:kept]")
		w.want(claimKey, "spec dataSource name", "seed")
		w.want(newKey, "spec mountOptions", "[noatime]")
		w.want(newKey, "spec csi nodeStageSecretRef name", "data")

		w.put(newKey, "spec: {capacity: {storage: 2Gi}}")
		w.wantOutput(Undo, "returned")
		w.want(oldKey, "spec capacity storage", "2Gi")
		w.want(oldKey, "spec persistentVolumeReclaimPolicy", retain)
		w.want(zvKey, "spec capacity", "2147483648")
	})
}

func TestObstaclesChangeNothing(t *testing.T) {
	for text, object := range map[string][2]string{
		"pod db-0 uses it":      {"pods/db-0", "spec: {volumes: [{persistentVolumeClaim: {claimName: data}}]}"},
		"attached to node a":    {"volumeattachments/a", "spec: {nodeName: a, source: {persistentVolumeName: pvc-" + uuid + "}}"},
		"would be left behind":  {"volumesnapshotcontents.snapshot.storage.k8s.io/a", "spec: {driver: zfs, source: {snapshotHandle: pvc-" + uuid + "@a}}"},
		"has the same dataset":  {"persistentvolumes/static", "spec: {csi: {driver: zfs, volumeHandle: pvc-" + uuid + "}}"},
		"the finalizer keep":    {claimKey, "metadata: {finalizers: [keep]}"},
		"has been deleted":      {claimKey, "metadata: {deletionTimestamp: now}"},
		"expansion":             {claimKey, "spec: {resources: {requests: {storage: 1181116006400m}}}"},
		"being deleted":         {zvKey, "metadata: {deletionTimestamp: now}"},
		"not a class of tarn":   {"storageclasses/new", "provisioner: other"},
		"freenas-nfs, but only": {oldKey, "spec: {csi: {volumeAttributes: {provisioner_driver: freenas-nfs}}}"},
		"no undo would":         {oldKey, "metadata: {deletionTimestamp: now}"},
		"run its pod":           {claimKey, "status: {capacity: {storage: 1Mi}}"},
		"is read-only":          {oldKey, "spec: {csi: {readOnly: true}}"},
		"to another driver":     {newKey, "spec: {csi: {driver: other}}"},
		"unexpected volume":     {newKey, "spec: {csi: {driver: tarn, volumeHandle: other}}"},
		"both have a ZFSVolume": {zvKey + "2", "{}"},
		"Forbidden":             {oldKey, "{}"},
	} {
		inWorld(t, text, func(w *world) {
			w.put(object[0], object[1])
			w.refusal = "Forbidden"
			w.beforeChange = func() error { w.t.Error("something was changed"); return nil }
			w.wantOutput(Import, text)
		})
	}
}

func TestDryRunChangesNothing(t *testing.T) {
	w := newWorld(t)
	w.beforeChange = kill
	if out := w.run(Import, func(im *Importer) { im.IsDryRun = true }); !strings.Contains(out, "shop/data  tank/pvc-"+uuid+"  ready\n") || !strings.HasSuffix(out, "<nil>") {
		t.Error(out)
	}
}

func TestRecreatedClaimGetsTheData(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.recreated = "{metadata: {namespace: shop}, spec: {storageClassName: old}}"
		w.wantOutput(Import, "returned with the old class")
		w.want(claimKey, "spec volumeName", "tarn-"+uuid)
		w.want(claimKey, "metadata annotations note", "kept")
		w.wantOutput(Finish, "blocked")
		w.complete(Undo)
	})
}

// The changes of an import are the journal, the snapshot, the new volume, the deletion of the claim, and the move.
const (
	beforeNewVolume = 2
	beforeMove      = 4
)

func TestChangesDuringAnImport(t *testing.T) {
	inWorld(t, "owner replaced", func(w *world) {
		w.runUntil(Import, beforeMove, kill)
		w.put(ownerKey, "metadata: {uid: other}")
		w.complete(Import)
	})
	inWorld(t, "released volume deleted", func(w *world) {
		w.runUntil(Import, beforeMove, kill)
		delete(w.objects, oldKey)
		w.wantOutput(Finish, "is incomplete")
		w.complete(Import)
		w.wantOutput(Undo, "has been deleted")
		w.complete(Finish)
	})
	inWorld(t, "etcd restored after an undo", func(w *world) {
		w.complete(Import)
		w.isMoved = false
		w.wantOutput(Finish, "old parent again")
		w.complete(Import)
	})
	inWorld(t, "claim replaced afterwards", func(w *world) {
		w.complete(Import)
		w.put(newKey, "spec: {persistentVolumeReclaimPolicy: Retain}")
		w.put(claimKey, "{metadata: {uid: other}, spec: {volumeName: empty}}")
		w.wantOutput(Import, "has been replaced")
		w.wantOutput(Finish, "has been replaced")
	})
	inWorld(t, "late undo during the finish", func(w *world) {
		w.complete(Import)
		w.runUntil(Finish, 2, kill)
		w.isMoved = false
		w.complete(Import)
	})
	inWorld(t, "name taken", func(w *world) {
		w.runUntil(Import, beforeMove, kill)
		w.put(claimKey, "{metadata: {namespace: shop}, spec: {volumeName: other}}")
		w.wantOutput(Import, "another claim has taken its name")
	})
	for key, patch := range map[string]string{oldKey: "spec: {persistentVolumeReclaimPolicy: Delete}", "pods/db-0": "spec: {volumes: [{persistentVolumeClaim: {claimName: data}}]}"} {
		inWorld(t, key, func(w *world) {
			uid := w.get(claimKey, "metadata uid")
			w.runUntil(Import, beforeNewVolume, func() error { w.put(key, patch); return nil })
			w.want(claimKey, "metadata uid", uid)
		})
	}
}
