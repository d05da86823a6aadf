package apply

import (
	"strings"
	"testing"

	"pgregory.net/rapid"
)

const sample = `apiVersion: v1
kind: PersistentVolume
metadata: {name: new}
spec: {persistentVolumeReclaimPolicy: Retain, claimRef: {namespace: shop, name: copy}, csi: {driver: tarn}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {namespace: shop, name: copy}
spec: {volumeName: new}
`

func TestOnlyVolumesAndTheirClaimsAreAccepted(t *testing.T) {
	changes := [][2]string{
		{"", ""}, {"v1", "apps/v1"}, {"PersistentVolumeClaim", "Pod"}, {"Retain", "Delete"}, {"tarn", "other"}, {"shop", "blog"}, {"copy", "data"},
		{"new", "old"}, {"csi:", "hostPath: {path: /}, csi:"}, {"driver:", "nodeStageSecretRef: {name: a}, driver:"},
	}
	rapid.Check(t, func(t *rapid.T) {
		change := rapid.SampledFrom(changes).Draw(t, "change")
		text := strings.Repeat(sample+"---\n", rapid.IntRange(0, 2).Draw(t, "valid")) + strings.Replace(sample, change[0], change[1], 1)
		if err := Validate([]byte(text), "tarn"); (err == nil) != (change[0] == "") {
			t.Fatal(err)
		}
	})
}

func FuzzManifests(f *testing.F) {
	f.Add([]byte(sample))
	f.Fuzz(func(t *testing.T, text []byte) {
		pairs, _ := parse(text, "tarn")
		for _, p := range pairs {
			if p.volume.Spec.CSI.Driver != "tarn" || p.claim != nil && p.claim.Spec.VolumeName != p.volume.Metadata.Name {
				t.Error(p.volume, p.claim)
			}
		}
	})
}
