package importer

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

func dryRun(im *Importer) { im.IsDryRun = true }

func TestDryRunNamesChangesAndEdits(t *testing.T) {
	const fluxLabels = "{kustomize.toolkit.fluxcd.io/name: apps, kustomize.toolkit.fluxcd.io/namespace: flux-system}"
	for _, c := range []struct{ text, key, patch string }{
		{"loses its node affinity (openebs.io/nodeid In a)", oldKey, "spec: {nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: openebs.io/nodeid, operator: In, values: [a]}]}]}}}"},
		{"change from sync to those of the class: noatime", oldKey, "spec: {mountOptions: [sync]}"},
		{"no longer applies a pod's fsGroup", oldKey, "spec: {csi: {fsType: zfs}}"},
		{"labels and annotations of the old one: team", oldKey, "metadata: {labels: {team: a}, annotations: {pv.kubernetes.io/provisioned-by: zfs}}"},
		{"a second pod", zvKey, "spec: {shared: 'no'}"},
		{"first run `flux -n flux-system suspend kustomization apps`", claimKey, "metadata: {labels: " + fluxLabels + "}"},
		{"edit: remove the PersistentVolume pvc-", oldKey, "metadata: {labels: " + fluxLabels + "}"},
		{"edit: remove volumeAttributesClassName", claimKey, "spec: {volumeAttributesClassName: fast}"},
		{"edit: remove the annotation " + legacyClass, claimKey, "metadata: {annotations: {" + legacyClass + ": old}}"},
		{"replace the VolumeSnapshotClass zfs by a new one for tarn", "volumesnapshotclasses.snapshot.storage.k8s.io/zfs", "driver: zfs"},
	} {
		inWorld(t, c.text, func(w *world) {
			w.put(oldKey, "spec: {mountOptions: [noatime]}")
			w.put(zvKey, "spec: {shared: 'yes'}")
			if out := w.run(Import, dryRun); !strings.HasSuffix(out, "ready\n\nshop/data: edit: set storageClassName to new, even if the manifest has none; if it has a volumeName, set that to tarn-"+uuid+"\n<nil>") {
				w.t.Errorf("a plain claim needs more than its class:\n%s", out)
			}
			w.put(c.key, c.patch)
			if out := w.run(Import, dryRun); !strings.Contains(out, c.text) || !strings.HasSuffix(out, "<nil>") {
				w.t.Error(out)
			}
		})
	}
}

func TestAnotherVolumeWithTheSameDataBlocks(t *testing.T) {
	const name, target = "pvc-" + uuid, "iqn.2003-01.org.example:data"
	for spec, blocks := range map[string]bool{
		"{nfs: {path: /tank/" + name + "}}":                                             true,
		"{nfs: {path: /tank/" + name + "/photos}}":                                      true,
		"{hostPath: {path: /tank/" + name + "/}}":                                       true,
		"{local: {path: /dev/zvol/tank/" + name + "}}":                                  true,
		"{csi: {driver: manual, volumeAttributes: {share: /tank/" + name + "}}}":        true,
		"{csi: {driver: nfs, volumeAttributes: {share: /tank, subDir: " + name + "}}}":  true,
		"{iscsi: {iqn: '" + strings.ToUpper(target) + "'}}":                             true,
		"{csi: {driver: manual, volumeAttributes: {iqn: '" + target + "'}}}":            true,
		"{csi: {driver: manual, volumeAttributes: {iqn: '" + target + "2'}}}":           false,
		"{nfs: {path: /tank/" + name + "-old}}":                                         false,
		"{csi: {driver: manual, volumeHandle: " + name + ", volumeAttributes: {a: b}}}": false,
	} {
		inWorld(t, spec, func(w *world) {
			w.put(oldKey, "spec: {csi: {volumeAttributes: {iqn: '"+target+"'}}}")
			w.put("persistentvolumes/other", "spec: "+spec)
			if out := w.run(Import, dryRun); strings.Contains(out, "other has the same dataset") != blocks {
				w.t.Error(out)
			}
		})
	}
}

func TestQuotaMustHaveRoomOnceTheOldClaimIsGone(t *testing.T) {
	const ofClass = ".storageclass.storage.k8s.io/"
	for status, blocks := range map[string]bool{
		"{hard: {requests.storage: 2Gi}, used: {requests.storage: 2Gi}}":                                        false,
		"{hard: {requests.storage: 2G}, used: {requests.storage: 2Gi}}":                                         true,
		"{hard: {persistentvolumeclaims: '1'}, used: {persistentvolumeclaims: '1'}}":                            false,
		"{hard: {count/persistentvolumeclaims: '1'}, used: {count/persistentvolumeclaims: '2'}}":                true,
		"{hard: {old" + ofClass + "requests.storage: '0'}, used: {old" + ofClass + "requests.storage: 1Gi}}":    false,
		"{hard: {new" + ofClass + "requests.storage: 1Gi}, used: {new" + ofClass + "requests.storage: '0'}}":    false,
		"{hard: {new" + ofClass + "requests.storage: 1Gi}, used: {new" + ofClass + "requests.storage: '1024'}}": true,
	} {
		inWorld(t, status, func(w *world) {
			w.refusal = "Forbidden) exceeded quota: (other"
			w.put("resourcequotas/first", "status: {hard: {pods: '1'}, used: {pods: '2'}}")
			w.put("resourcequotas/second", "status: "+status)
			if out := w.run(Import, dryRun); strings.Contains(out, "ResourceQuota second would refuse") != blocks || strings.HasSuffix(out, "<nil>") == blocks {
				w.t.Error(out)
			}
		})
	}
}

func TestUndoNamesTheFormerPolicy(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.complete(Import)
		w.wantOutput(Undo, `kubectl patch pv pvc-`+uuid+` -p '{"spec":{"persistentVolumeReclaimPolicy":"Delete"}}'`)
		w.want(oldKey, "spec persistentVolumeReclaimPolicy", retain)
	})
}

func TestEditsShowWhileAPodRuns(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.put("pods/db-0", "spec: {volumes: [{persistentVolumeClaim: {claimName: data}}]}")
		if out := w.run(Import, dryRun); !strings.Contains(out, "db-0 uses it") || !strings.Contains(out, "note: ") || !strings.Contains(out, "edit: ") {
			w.t.Error(out)
		}
	})
}

func TestQuotaIsCheckedAgainBeforeTheFirstChange(t *testing.T) {
	inWorld(t, "", func(w *world) {
		w.put("resourcequotas/full", "status: {hard: {persistentvolumeclaims: '1'}, used: {persistentvolumeclaims: '2'}}")
		w.beforeChange = func() error { w.t.Error("something was changed"); return kill() }
		out := w.run(Import, func(im *Importer) {
			im.Out = writerFunc(func() { w.refusal = "Forbidden) exceeded quota: (other" }) // the plan has been printed
		})
		if !strings.Contains(out, "need your attention") {
			w.t.Error(out)
		}
	})
}

type writerFunc func()

func (f writerFunc) Write(p []byte) (int, error) { f(); return len(p), nil }

func TestANewClaimHasNoManagerOfAnImmutableField(t *testing.T) {
	for manager, want := range map[string]string{
		"kubectl-create": "", "kubectl-client-side-apply": "",
		"flux": " map[fieldsV1:map[f:spec:map[f:resources:1]] manager:flux]",
	} {
		got := fmt.Sprint(managersToKeep([]kubectl.Fields{
			{"manager": "binder", "fieldsV1": kubectl.Fields{"f:status": 1}},
			{"manager": manager, "fieldsV1": kubectl.Fields{"f:spec": kubectl.Fields{"f:volumeName": 1, "f:storageClassName": 1, "f:resources": 1}}},
		}))
		if got != "[map[fieldsV1:map[f:status:1] manager:binder]"+want+"]" {
			t.Errorf("with %s, the managers are %s", manager, got)
		}
	}
}

func TestAdviceToStopAPodNeverDeletesItsClaim(t *testing.T) {
	for whenScaled, want := range map[string]string{"Delete": "set its whenScaled to Retain", "Retain": "stop the workload"} {
		inWorld(t, whenScaled, func(w *world) {
			w.put(ownerKey, "{apiVersion: apps/v1, kind: StatefulSet, spec: {persistentVolumeClaimRetentionPolicy: {whenScaled: "+whenScaled+"}}}")
			w.put("pods/db-0", "{metadata: {ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: db, controller: true}]}, "+
				"spec: {volumes: [{persistentVolumeClaim: {claimName: data}}]}}")
			if out := w.run(Import, dryRun); !strings.Contains(out, want) {
				w.t.Error(out)
			}
		})
	}
}

func TestAdviceDistrustsAnUnreadableStatefulSet(t *testing.T) {
	inWorld(t, "unreadable", func(w *world) {
		w.put("pods/db-0", "{metadata: {ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: hidden, controller: true}]}, "+
			"spec: {volumes: [{persistentVolumeClaim: {claimName: data}}]}}")
		if out := w.run(Import, dryRun); !strings.Contains(out, "set its whenScaled to Retain") {
			w.t.Error(out)
		}
	})
}
