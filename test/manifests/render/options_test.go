package render

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestChartOptionsReachTheirObjects(t *testing.T) {
	const terms = "{nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: a, operator: Exists}]}, {matchExpressions: [{key: b, operator: Exists}]}]}}}"
	objects, err := Template("tarn", combinedWith(t, `
image: {pullPolicy: never}
imagePullSecrets: [{name: registry}]
sidecarArgs: {attacher: --v=4, registrar: [--v=5], livenessProbe: [--v=6]}
controller: {nodeName: s, affinity: `+terms+`, podLabels: {tier: 1, app.kubernetes.io/component: x}, updateStrategy: {type: OnDelete}}
node: {affinity: `+terms+`, podAnnotations: {scrape: true, text: "a\n"}, updateStrategy: {type: OnDelete}}
storageClasses: [{name: a, default: true, parameters: {protocol: nfs}, labels: {tier: 1}, annotations: {resize: true}}]
snapshotClasses: [{name: a, labels: {velero: true}}]
controllerConfig: {volumeMetricsLimit: 500}
metrics: {enabled: true, podMonitor: {enabled: true, interval: 30s, labels: {release: p}}, prometheusRule: {enabled: true}, dashboard: {enabled: true}}
`), Newest)
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{}
	for _, o := range objects {
		raw, err := json.Marshal(o)
		if err != nil {
			t.Fatal(err)
		}
		texts[o.Text("kind")] += string(raw)
	}
	both := []string{`"imagePullPolicy":"Never"`, `"imagePullSecrets":[{"name":"registry"}]`, `"updateStrategy":{"type":"OnDelete"}`, `"--v=6"]`}
	const byName = `"operator":"Exists"}],"matchFields":[{"key":"metadata.name","operator":"In","values":["s"]}]`
	for kind, parts := range map[string][]string{
		"StatefulSet": append(both, `"--max-entries=500","--v=4"`, `"tier":"1"`, `"labels":{"app.kubernetes.io/component":"controller"`, `"a",`+byName, `"b",`+byName,
			`"value":":19804"`, `"containerPort":19804,"name":"metrics"`),
		"DaemonSet":           append(both, `"--v=5"]`, `"scrape":"true","text":"a\n"`, `"key":"b"`, `"value":":19805"`, `"containerPort":19805,"name":"metrics"`),
		"StorageClass":        {`"tier":"1"`, `"resize":"true"`, `is-default-class":"true"`},
		"VolumeSnapshotClass": {`"velero":"true"`},
		"NetworkPolicy":       {"19804", "19805", "19806"},
		"PodMonitor":          {`"release":"p"`, `"honorLabels":true,"interval":"30s","port":"metrics"`},
		"PrometheusRule":      {`"spec":{"groups":`, "{{ $labels.instance }}"},
		"ConfigMap":           {`"grafana_dashboard":"1"`, `\"panels\"`},
	} {
		for _, part := range parts {
			if !strings.Contains(texts[kind], part) {
				t.Errorf("the %s lacks %s", kind, part)
			}
		}
	}
}

// Helm removes the default of a key without a value.
func TestChartRendersWithEmptyKeys(t *testing.T) {
	if _, err := Template("tarn", combinedWith(t, "{directory: null, kms: null, kmsProvider: null, metrics: null, "+
		"sidecarArgs: null, ports: {keyService: null}, image: {pullPolicy: null}, node: {podLabels: null, extraEnv: null}, "+
		"enabled: null, global: null, commonLabels: null, commonParameters: null, extraEnv: null, seLinuxOptions: null, "+
		"hosts: null, defaults: null, sharedCertificates: null, "+
		"retiredPools: null, defaultStorageClass: null, controller: {podDisruptionBudget: null, extraEnv: null}}"), Newest); err != nil {
		t.Error(err)
	}
}

// A chart cannot read files outside its directory.
func TestChartHasCopiesOfAlertsAndDashboard(t *testing.T) {
	for _, name := range []string{"alerts.yaml", "dashboard.json"} {
		original, err := os.ReadFile(filepath.Join(Root(), "deploy/monitoring", name))
		copied, copyErr := os.ReadFile(filepath.Join(Chart(), "files", name))
		if err := errors.Join(err, copyErr); err != nil || !bytes.Equal(original, copied) {
			t.Errorf("run `cp deploy/monitoring/%s deploy/helm/tarn/files/` (%v)", name, err)
		}
	}
}
