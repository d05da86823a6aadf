package importer

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/importing"
)

func TestObstaclesAfterAnImport(t *testing.T) {
	for _, c := range []struct {
		action Action
		text   string
		change func(*world)
	}{
		{Finish, "in the trash", func(w *world) { w.changeAnswer = func(a *importing.Answer) { a.IsDeleted = true } }},
		{Finish, "no selected host", func(w *world) { w.changeAnswer = func(a *importing.Answer) { a.Dataset = "" } }},
		{Finish, "bound again", func(w *world) {
			w.write(oldKey, "status: {phase: Bound}")
			delete(w.objects, claimKey)
		}},
		{Undo, "now belongs to the claim", func(w *world) { w.write(oldKey, "spec: {claimRef: {name: other}}") }},
		{Undo, "--finish has begun", func(w *world) { w.runUntil(Finish, 2, kill) }},
		{Undo, "depends on it", func(w *world) {
			w.write("volumesnapshotcontents.snapshot.storage.k8s.io/a", "spec: {driver: tarn, source: {volumeHandle: tank/tarn-"+uuid+"}}")
		}},
		{Undo, "would fill it again", func(w *world) {
			w.write("DataVolume.v1beta1.cdi.kubevirt.io/vm", "metadata: {uid: vm}")
			w.write(claimKey, "metadata: {ownerReferences: [{apiVersion: cdi.kubevirt.io/v1beta1, kind: DataVolume, name: vm, uid: vm}]}")
		}},
	} {
		inWorld(t, c.text, func(w *world) {
			w.complete(Import)
			c.change(w)
			w.beforeChange = func() error { w.t.Error("something was changed"); return kill() }
			w.wantOutput(c.action, c.text)
		})
	}
}

func TestEndangeredClaimStaysRetained(t *testing.T) {
	inWorld(t, "deleted again", func(w *world) {
		w.recreated = "metadata: {namespace: shop, deletionTimestamp: now}"
		w.wantOutput(Import, "deleted again")
		w.want(newKey, "spec persistentVolumeReclaimPolicy", retain)
	})
	inWorld(t, "recreated during an undo", func(w *world) {
		w.complete(Import)
		w.recreated = "{metadata: {namespace: shop}, spec: {storageClassName: new}}"
		w.wantOutput(Undo, "returned with Tarn's class")
		w.want(oldKey, "spec persistentVolumeReclaimPolicy", retain)
	})
}
