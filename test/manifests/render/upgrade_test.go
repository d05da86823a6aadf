package render

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
)

const (
	protectedLabel = "node-restriction.kubernetes.io/tarn-storage-host"
	otherLabel     = "example.com/storage-host"
)

// combinedWith returns the example "combined" with the top-level keys of a values file.
func combinedWith(t *testing.T, text string) map[string]any {
	t.Helper()
	extra, err := ParseValues(text)
	if err != nil {
		t.Fatal(err)
	}
	values := read(t, "combined")
	maps.Copy(values, extra)
	return values
}

func TestChartSelectsTheStorageHostSafely(t *testing.T) {
	for controller, label := range map[string]string{
		"{}":                             protectedLabel,
		"{nodeName: storage-1}":          "",
		"{legacyStorageHostLabel: 'no'}": protectedLabel,
		"{nodeSelector: {" + protectedLabel + ": null, a.node-restriction.kubernetes.io/zfs: true}}": "a.node-restriction.kubernetes.io/zfs",
	} {
		files, err := renderFiles("tarn", combinedWith(t, "controller: "+controller), Newest, nil)
		if err != nil {
			t.Fatalf("%s: %v", controller, err)
		}
		text := files["tarn/templates/controller.yaml"]
		objects, err := Objects([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		want := map[string]string{"kubernetes.io/os": "linux"}
		if label != "" {
			want[label] = "true"
		} else if !strings.Contains(fmt.Sprint(objects[0]["spec"]), "key:metadata.name operator:In values:[storage-1]") {
			t.Errorf("%s: the pod is not bound to the node's name", controller)
		}
		got, _, err := unstructured.NestedStringMap(objects[0], "spec", "template", "spec", "nodeSelector")
		if err != nil || !cmp.Equal(want, got) {
			t.Errorf("%s: got the selector %v, %v; want %v", controller, got, err, want)
		}
	}
	for _, label := range []string{otherLabel, "kubernetes.io/hostname", "my-node-restriction.kubernetes.io/zfs"} {
		_, err := Template("tarn", combinedWith(t, "controller: {nodeSelector: {"+protectedLabel+": null, "+label+": a}}"), Newest)
		if err == nil || !strings.Contains(err.Error(), "any node can set") {
			t.Errorf("a selector with only %s: %v", label, err)
		}
	}
}

// cluster answers Helm's lookups with one labeled Node and the StorageClass tarn-nfs.
type cluster struct {
	dynamic.NamespaceableResourceInterface
	label      string
	parameters map[string]any
}

func (c cluster) GetClientFor(_, _ string) (dynamic.NamespaceableResourceInterface, bool, error) {
	return c, false, nil
}

func (c cluster) List(context.Context, metav1.ListOptions) (*unstructured.UnstructuredList, error) {
	var node unstructured.Unstructured
	node.SetLabels(map[string]string{c.label: "true"})
	return &unstructured.UnstructuredList{Items: []unstructured.Unstructured{node}}, nil
}

func (c cluster) Get(_ context.Context, name string, _ metav1.GetOptions, _ ...string) (*unstructured.Unstructured, error) {
	if name != "tarn-nfs" || c.parameters == nil {
		return nil, apierrors.NewNotFound(schema.GroupResource{Resource: "storageclasses"}, name)
	}
	return &unstructured.Unstructured{Object: map[string]any{"parameters": c.parameters}}, nil
}

func TestUpgradeNamesTheMissingStep(t *testing.T) {
	for _, c := range []struct {
		cluster      cluster
		values, want string
	}{
		{cluster{label: otherLabel}, "", "kubectl label node NAME " + protectedLabel},
		{cluster{label: otherLabel}, "controller: {legacyStorageHostLabel: true}", "set controller.nodeName instead"},
		{cluster{label: otherLabel}, "controller: {nodeName: storage-1}", ""},
		{cluster{label: protectedLabel, parameters: map[string]any{"protocol": "nfs", "zfs.compression": "lz4"}}, "", "`kubectl delete storageclass tarn-nfs`"},
		{cluster{label: protectedLabel, parameters: map[string]any{"protocol": "nfs", "zfs.compression": "lz4", "mode": "0777"}}, "", ""},
	} {
		_, err := renderFiles("tarn", combinedWith(t, c.values), Newest, c.cluster)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
