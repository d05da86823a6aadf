package plugin

import "testing"

const manifests = `apiVersion: v1
kind: PersistentVolume
metadata: {name: new}
spec: {persistentVolumeReclaimPolicy: Retain, claimRef: {namespace: shop, name: copy}, csi: {driver: zfs, volumeHandle: tank/new}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {namespace: shop, name: copy}
spec: {volumeName: new}
`

func TestApplyOnlyAddsObjects(t *testing.T) {
	for _, line := range []string{"clone data s --apply --as ", "backup restore data --apply --as "} {
		w := newWorld(t)
		w.Replies["--dry-run"] = reply{Out: []byte(`{"backups": [{"volume": "tank/pv-data", "data": "1", "owner": {"namespace": "shop", "claim": "data"}}]}`)}
		w.Replies["--storage-class=nfs"] = reply{Out: []byte(manifests)}
		const notStarted, notCreated = "!--storage-class", "!created {"
		w.expect(line+"data", 1, "never replaces", notStarted)
		w.expect(line+"nowhere/", 1, "nowhere is missing", notStarted)
		w.expect(line+"other", 1, "unexpected claim", notCreated)

		w.add("persistentvolumes//new", "spec: {csi: {driver: zfs, volumeHandle: tank/other}}")
		w.expect(line+"copy", 1, "another volume", notCreated)
		w.add("persistentvolumes//new", "spec: {claimRef: {namespace: shop, name: copy, uid: gone}, csi: {driver: zfs, volumeHandle: tank/new}}")
		w.expect(line+"copy", 1, "Released", notCreated)
		delete(w.Objects, "persistentvolumes//new")

		w.expect(line+"copy", 0, "persistentvolume/new created", "persistentvolumeclaim/copy created", `"storageClassName":"nfs"`)
		delete(w.Objects, "persistentvolumeclaims/shop/copy")
		w.expect(line+"copy", 0, "persistentvolume/new unchanged", "persistentvolumeclaim/copy created")
		w.expect(line+"copy", 0, "unchanged", notCreated, "!--detach --storage-class")
		w.Objects["persistentvolumeclaims/shop/copy"]["spec"] = map[string]any{"volumeName": "pv-data"}
		w.expect(line+"copy", 1, "never replaces", notCreated)
	}
}

func TestApplyStaysInItsClusterAndNamesItsBackup(t *testing.T) {
	w := newWorld(t)
	w.IsReplaced = true
	w.Replies["--dry-run"] = reply{Out: []byte(`{"backups": [{"time": "2030-01-31T14:00:00Z", "owner": {"namespace": "shop", "claim": "data"}}]}`)}
	w.Replies["--storage-class=nfs"] = reply{Out: []byte(manifests)}
	w.expect("backup restore data --apply --as copy", 1, "no longer has the same pod", "--at 2030-01-31T14:00:00Z", "!created {")
}
