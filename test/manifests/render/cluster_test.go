package render

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
)

// store answers Helm's lookups from a list of objects.
type store struct {
	dynamic.NamespaceableResourceInterface
	objects []Object
}

func (s store) GetClientFor(apiVersion, kind string) (dynamic.NamespaceableResourceInterface, bool, error) {
	isOther := func(o Object) bool { return o.Text("apiVersion") != apiVersion || o.Text("kind") != kind }
	return store{objects: slices.DeleteFunc(slices.Clone(s.objects), isOther)}, false, nil
}

func (s store) List(context.Context, metav1.ListOptions) (*unstructured.UnstructuredList, error) {
	var list unstructured.UnstructuredList
	for _, o := range s.objects {
		list.Items = append(list.Items, unstructured.Unstructured{Object: o})
	}
	return &list, nil
}

func (s store) Get(_ context.Context, name string, _ metav1.GetOptions, _ ...string) (*unstructured.Unstructured, error) {
	for _, o := range s.objects {
		if o.Text("metadata", "name") == name {
			return &unstructured.Unstructured{Object: o}, nil
		}
	}
	return nil, apierrors.NewNotFound(schema.GroupResource{}, name)
}

// upgradeWith renders an upgrade in a cluster that has the nodes a and b, the objects of from, and further objects.
func upgradeWith(t *testing.T, from, to, objects string) (map[string]string, error) {
	t.Helper()
	installed, err := Template("tarn", combinedWith(t, from), Newest)
	for _, name := range []string{"a", "b"} {
		objects += "\n---\n{apiVersion: v1, kind: Node, metadata: {name: " + name + ", labels: {kubernetes.io/os: linux}}}"
	}
	others, othersErr := Objects([]byte(objects))
	if err := errors.Join(err, othersErr); err != nil {
		t.Fatal(err)
	}
	return renderFiles("tarn", combinedWith(t, to), Newest, store{objects: slices.Concat(others, installed)})
}

func wantResult(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%s: got %v, want %q", name, err, want)
	}
}

func TestTheFirstZoneNeedsNodesThatReportTheirs(t *testing.T) {
	const csiNode = "{apiVersion: storage.k8s.io/v1, kind: CSINode, metadata: {name: worker}, spec: {drivers: %s}}"
	noZone := fmt.Sprintf(csiNode, "[{name: io.github.tarn-csi, topologyKeys: null}]")
	plain, zoned := listed(innerHost), edited("tank", "tank, zone: a")
	for name, c := range map[string]struct{ from, with, want string }{
		"too early":            {plain, noZone, "worker reports no zone"},
		"in time":              {plain, fmt.Sprintf(csiNode, "[{name: other}, {name: io.github.tarn-csi, topologyKeys: [topology.kubernetes.io/zone]}]"), ""},
		"node without drivers": {plain, fmt.Sprintf(csiNode, "null"), ""},
		"after zones":          {zoned + "pools: []", noZone, ""},
	} {
		_, err := upgradeWith(t, c.from, zoned, c.with)
		wantResult(t, name, err, c.want)
	}
}

// The templates repeat the router's defaults for a values file whose key has no value.
func TestBothCopiesOfTheRoutersDefaultsAgree(t *testing.T) {
	values := listed(innerHost) + "metrics: {enabled: true}"
	chart, err := loader.Load(Chart())
	if err != nil {
		t.Fatal(err)
	}
	isNew := func(key string, _ any) bool { return strings.HasPrefix(key, "router") }
	maps.DeleteFunc(chart.Values, isNew)
	maps.DeleteFunc(chart.Values["ports"].(map[string]any), isNew)
	got, gotErr := renderChart(chart, "tarn", combinedWith(t, values), Newest, nil, snapshotAPI)
	want, wantErr := renderFiles("tarn", combinedWith(t, values), Newest, nil)
	if diff := cmp.Diff(want, got); gotErr != nil || wantErr != nil || diff != "" {
		t.Errorf("%v, %v\n%s", gotErr, wantErr, diff)
	}
}
