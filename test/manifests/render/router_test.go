package render

import (
	"context"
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

func routed(pools ...string) string {
	return "router: {enabled: true, pools: [" + strings.Join(pools, ", ") + "]}\n"
}

func TestUpgradeKeepsTheRouterStepsInOrder(t *testing.T) {
	const (
		tank     = "{name: tank, hosts: 192.0.2.10}"
		near     = "{name: near, hosts: '192.0.2.10:9806'}"
		far      = "{name: far, hosts: 192.0.2.11}"
		zoned    = "{name: far, hosts: 192.0.2.11, zone: a}"
		pair     = "{name: pair, hosts: [192.0.2.11, 192.0.2.12]}"
		outside  = "controller: {enabled: false}\n"
		twoPools = "pools: [{name: tank, parent: a/b, addresses: 192.0.2.10}, {name: near, parent: a/c, addresses: 192.0.2.10}]\n"

		oldPod  = "{apiVersion: v1, kind: Pod, metadata: {name: tarn-controller-0}, spec: {containers: [{name: csi-provisioner}]}}"
		keys    = "{apiVersion: v1, kind: ConfigMap, metadata: {name: tarn-key-service}, data: {ca.crt: a}}"
		csiNode = "{apiVersion: storage.k8s.io/v1, kind: CSINode, metadata: {name: worker}, spec: {drivers: %s}}"
	)
	noZone := fmt.Sprintf(csiNode, "[{name: io.github.tarn-csi, topologyKeys: null}]")
	withZone := fmt.Sprintf(csiNode, "[{name: other}, {name: io.github.tarn-csi, topologyKeys: [topology.kubernetes.io/zone]}]")
	prepared := `
---
{apiVersion: v1, kind: Node, metadata: {name: storage, labels: {kubernetes.io/os: linux, ` + protectedLabel + `: "true"}}}
---
{apiVersion: v1, kind: Node, metadata: {name: trusted, labels: {kubernetes.io/os: linux, node-restriction.kubernetes.io/tarn-router: "true"}}}`
	for _, name := range []string{"directory-router", "directory-host", "directory-node", "master-key"} {
		prepared += "\n---\n{apiVersion: v1, kind: Secret, metadata: {name: tarn-" + name + "}}"
	}
	for name, c := range map[string]struct{ from, to, with, without, want string }{
		"enable":                 {to: routed(tank), with: noZone, without: "tarn-directory-node"},
		"enable and add":         {to: routed(tank, far), want: "adds far while tarn-controller still has sidecars"},
		"another default":        {from: twoPools, to: twoPools + routed(near, tank), want: "list tank first"},
		"no label":               {to: routed(tank), without: "trusted", want: "kubectl label node"},
		"no router certificate":  {to: routed(tank), without: "tarn-directory-router", want: "tarn-directory-router is missing"},
		"no host certificate":    {to: routed(tank), without: "tarn-directory-host", want: "tarn-directory-host is missing"},
		"add":                    {from: routed(tank), to: routed(far, tank, pair)},
		"add beside an old pod":  {from: routed(tank), to: routed(tank, far), with: oldPod, want: "still has sidecars"},
		"no node certificate":    {from: routed(tank), to: routed(tank, pair), without: "tarn-directory-node", want: "tarn-directory-node is missing"},
		"undo":                   {from: routed(tank)},
		"undo after adding":      {from: routed(tank, far), want: "the router serves far"},
		"outside: enable":        {from: outside, to: outside + routed(tank, near), with: keys, without: "tarn-directory-host"},
		"outside: add too early": {from: outside, to: outside + routed(tank, far), want: "adds far while the sidecars"},
		"outside: no key":        {from: outside, to: outside + routed(tank), with: keys, without: "tarn-master-key", want: "tarn-master-key is missing"},
		"outside: no CHAP":       {from: outside, to: outside + routed(tank), without: "tarn-master-key"},
		"outside: add":           {from: outside + routed(tank), to: outside + routed(tank, far)},
		"outside: undo":          {from: outside + routed(tank, near), to: outside},
		"outside: undo too late": {from: outside + routed(tank, far), to: outside, want: "the router serves far"},
		"zone too early":         {from: routed(tank), to: routed(tank, zoned), with: noZone, want: "worker reports no zone"},
		"zone":                   {from: routed(tank), to: routed(tank, zoned), with: withZone},
		"node without drivers":   {from: routed(tank), to: routed(tank, zoned), with: fmt.Sprintf(csiNode, "null")},
		"add after zones":        {from: routed(tank, zoned), to: routed(tank, zoned, pair), with: noZone},
	} {
		installed, err := Template("tarn", combinedWith(t, c.from), Newest)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		others, err := Objects([]byte(c.with + prepared))
		if err != nil {
			t.Fatal(err)
		}
		all := slices.DeleteFunc(slices.Concat(others, installed), func(o Object) bool { return o.Text("metadata", "name") == c.without })
		_, err = renderFiles("tarn", combinedWith(t, c.to), Newest, store{objects: all})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

// The templates repeat the router's defaults for a values file whose key has no value.
func TestBothCopiesOfTheRoutersDefaultsAgree(t *testing.T) {
	values := routed("{name: tank, hosts: 192.0.2.10}") + "metrics: {enabled: true}"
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
