package args

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/test/manifests/render"
)

// oneFile is deploy/kubernetes/install, relative to the overlays.
const oneFile = "../install"

func TestNodesFindTheKeyServiceOfTheirController(t *testing.T) {
	for _, overlay := range []string{oneFile, "combined", "split"} {
		all := pods(t, overlay)
		for _, node := range all {
			if node.kind != "DaemonSet" {
				continue
			}
			service := load(t, all[slices.IndexFunc(all, func(p pod) bool { return p.kind == "StatefulSet" && p.driver == node.driver })]).KeyService
			volume := fmt.Sprint(named(t, items(node.spec, "volumes"), "key-service"))
			mount := named(t, items(named(t, items(node.spec, "containers"), "tarn"), "volumeMounts"), "key-service")
			if service.NodeAccount != node.spec["serviceAccountName"] || !strings.Contains(volume, "name:"+service.ConfigMap+" ") || mount["mountPath"] != load(t, node).KeyService.Dir {
				t.Errorf("%s: the controller has %+v, and the node mounts %s", overlay, service, volume)
			}
		}
	}
}

func TestOneFileConfiguresAllPodsAndKeepsTheMasterKey(t *testing.T) {
	for _, p := range pods(t, oneFile) {
		if c := load(t, p); len(c.Pools) != 1 || c.Mode == config.All || c.ISCSIOutage != time.Hour {
			t.Errorf("the %s has %+v", p.kind, c)
		}
	}
	if slices.ContainsFunc(objectsOf(t, oneFile), func(o render.Object) bool {
		return slices.Contains([]string{"Namespace", "Secret", "VolumeSnapshotClass"}, o.Text("kind"))
	}) {
		t.Error("an installation needs the snapshot CRDs, or its removal deletes the master key")
	}
}

func TestNoToolPrunesTheNamespaceOfAnOverlay(t *testing.T) {
	for _, overlay := range render.Overlays {
		namespace := firstOfKind(t, objectsOf(t, overlay), "Namespace")
		if namespace.Text("metadata", "annotations", "kustomize.toolkit.fluxcd.io/prune") != "disabled" ||
			namespace.Text("metadata", "annotations", "argocd.argoproj.io/sync-options") != "Prune=false,Delete=false" {
			t.Errorf("%s: Flux or Argo CD can delete the keys with %v", overlay, namespace["metadata"])
		}
	}
}

// Argo CD renders the chart again for each sync and cannot look up a Secret. Helm deletes what it has rendered.
func TestChartOwnsNoKey(t *testing.T) {
	objects, err := chart(t, "kmsProvider: {enabled: true}")
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range objects {
		if slices.Contains([]string{"Namespace", "Secret", "Job"}, o.Text("kind")) {
			t.Errorf("the chart has the %s", o)
		}
	}
}
