package kube_test

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestRestoreClaim(t *testing.T) {
	v := record.Recoverable{
		Volume: volume.Volume{ID: "tank/v", CapacityBytes: 2 << 30}, Protocol: volume.ISCSI, Owner: volume.Owner{Namespace: "shop", Claim: "data"},
		Capabilities: []volume.Capability{{Type: volume.Block, Mode: volume.SingleNodeWriter}},
	}
	s := report.SnapshotEntry{ID: "tank/v@s", GUID: "17", VolumeSnapshot: record.SnapshotObject{Namespace: "shop", Name: "2026"}}
	const claim = `apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-restored
  namespace: shop
spec:
  accessModes:
    - ReadWriteOnce
  dataSource:
    apiGroup: snapshot.storage.k8s.io
    kind: VolumeSnapshot
    name: "2026"
  resources:
    requests:
      storage: 2Gi
  storageClassName: raw
  volumeMode: Block
`
	var out strings.Builder
	if warnings, err := kube.WriteRestoreClaim(&out, "driver", v, s, kube.Classes{"iscsi/block": "raw"}); err != nil || len(warnings) > 0 || out.String() != claim {
		t.Errorf("%q, %v:\n%s", warnings, err, out.String())
	}

	const imported = `apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotContent
metadata:
  name: tarn-17
spec:
  deletionPolicy: Retain
  driver: driver
  source:
    snapshotHandle: tank/v@s
  sourceVolumeMode: Block
  volumeSnapshotRef:
    name: tarn-17
    namespace: default
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshot
metadata:
  name: tarn-17
  namespace: default
spec:
  source:
    volumeSnapshotContentName: tarn-17
---
`
	out.Reset()
	v.Owner, s.VolumeSnapshot = volume.Owner{}, record.SnapshotObject{}
	want := imported + strings.NewReplacer("data-restored", "restored", "shop", "default", `"2026"`, "tarn-17", "raw", "CLASS").Replace(claim)
	if warnings, err := kube.WriteRestoreClaim(&out, "driver", v, s, nil); err != nil || len(warnings) != 1 || out.String() != want {
		t.Errorf("%q, %v:\n%s", warnings, err, out.String())
	}
}
