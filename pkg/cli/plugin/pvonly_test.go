package plugin

import "testing"

const printedManifests = `---
apiVersion: v1
kind: PersistentVolume
metadata: {name: new, annotations: {pv.kubernetes.io/provisioned-by: zfs}}
spec: {capacity: {storage: 1Gi}, volumeMode: Filesystem, accessModes: [ReadWriteOnce], persistentVolumeReclaimPolicy: Retain,
  claimRef: {namespace: shop, name: copy}, csi: {driver: zfs, volumeHandle: tank/new}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {namespace: shop, name: copy}
spec: {volumeName: new}
`

const bindingRule = "claim shop/copy must request at most 1Gi, the access mode ReadWriteOnce and the volume mode Filesystem"

var copyCommands = []string{"clone data s --as copy --pv-only", "backup restore data --as copy --pv-only"}

func newCopyWorld(t *testing.T) *world {
	w := newWorld(t)
	w.Replies["--dry-run"] = reply{Out: []byte(`{"backups": [{"volume": "tank/pv-data", "data": "1", "owner": {"namespace": "shop", "claim": "data"}}]}`)}
	w.Replies["copy"] = reply{Out: []byte(printedManifests)}
	return w
}

func TestPVOnlyWithoutApplyIsPassedOn(t *testing.T) {
	for _, line := range copyCommands {
		newCopyWorld(t).expect(line, 0, " --pv-only", "!created")
	}
}

func TestPVOnlyCanBeRepeatedAfterTheToolHasCreatedTheClaim(t *testing.T) {
	for _, line := range copyCommands {
		w, line := newCopyWorld(t), line+" --apply"
		w.expect(line, 0, "persistentvolume/new created", "create --field-manager=tarn", "provisioned-by", bindingRule, "!persistentvolumeclaim/", "!--pv-only")
		w.expect(line, 0, "persistentvolume/new unchanged", "!created {")
		w.add("persistentvolumeclaims/shop/copy", "spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1G}}}")
		w.expect(line, 0, "persistentvolume/new unchanged", "!created {")
		w.add("persistentvolumeclaims/shop/copy", "spec: {volumeName: new}")
		w.expect(line, 0, "unchanged", "!created {")
		w.add("persistentvolumeclaims/shop/copy", "spec: {volumeName: pv-data}")
		w.expect(line, 1, "never replaces", "!created {")
	}
}

func TestPVOnlyRefusesAClaimThatWouldGetAnotherVolume(t *testing.T) {
	w, line := newCopyWorld(t), copyCommands[1]+" --apply"
	for want, spec := range map[string]string{
		"requests 1025Mi, but the volume has 1Gi": "resources: {requests: {storage: 1025Mi}}",
		"access modes [ReadWriteMany]":            "resources: {requests: {storage: 1Gi}}, accessModes: [ReadWriteMany]",
		"volume mode Block":                       "resources: {requests: {storage: 1Gi}}, volumeMode: Block",
		"VolumeAttributesClass fast":              "resources: {requests: {storage: 1Gi}}, volumeAttributesClassName: fast",
	} {
		w.add("persistentvolumeclaims/shop/copy", "spec: {"+spec+"}")
		w.expect(line, 1, want, "!created {")
	}
	w.add("persistentvolumeclaims/shop/copy", "spec: {storageClassName: theirs, resources: {requests: {storage: 1Gi}}}")
	w.add("persistentvolumes//earlier", "spec: {claimRef: {namespace: shop, name: copy}, csi: {driver: zfs, volumeHandle: tank/earlier}}")
	w.expect(line, 1, "earlier is already reserved", "!--storage-class")
	delete(w.Objects, "persistentvolumes//earlier")
	w.expect(line, 0, "persistentvolume/new created", `"storageClassName":"theirs"`)
}
