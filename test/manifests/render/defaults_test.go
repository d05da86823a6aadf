package render

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

const noPools = "pools: []\n"

// ofAnyCluster is an API that `helm template` does not list.
const ofAnyCluster = "apps/v1/Deployment"

// withoutCRDs renders an installation in a cluster without the snapshot CRDs, and returns its objects and notes.
func withoutCRDs(t *testing.T, values string) ([]Object, string) {
	t.Helper()
	chart, err := loader.Load(Chart())
	if err != nil {
		t.Fatal(err)
	}
	files, err := renderChart(chart, "tarn", combinedWith(t, values), Newest, nil, ofAnyCluster)
	if err != nil {
		t.Fatalf("%s: %v", values, err)
	}
	objects, err := objectsIn(files)
	if err != nil {
		t.Fatal(err)
	}
	return objects, files[notesFile]
}

// layout prints the pods with their number of containers, and the disruption budgets.
func layout(objects []Object) string {
	var parts []string
	for _, o := range objects {
		containers, isWorkload, _ := unstructured.NestedFieldNoCopy(o, "spec", "template", "spec", "containers")
		replicas, hasReplicas, _ := unstructured.NestedFieldNoCopy(o, "spec", "replicas")
		if !hasReplicas {
			replicas = "each"
		}
		if name := strings.TrimPrefix(o.Text("metadata", "name"), "tarn-"); isWorkload {
			parts = append(parts, fmt.Sprintf("%s %vx%d", name, replicas, len(containers.([]any))))
		} else if o.Text("kind") == "PodDisruptionBudget" {
			parts = append(parts, "budget of "+name)
		}
	}
	slices.Sort(parts)
	return strings.Join(parts, ", ")
}

func TestOneHostRunsNoMoreThanItNeeds(t *testing.T) {
	const common = "budget of controller, budget of router, controller 1x1, node eachx3, router "
	for values, want := range map[string]string{
		noPools + listed(innerHost):                                 common + "1x5",
		noPools + listed(innerHost) + "snapshots: true":             common + "1x6",
		noPools + listed(innerHost) + "router: {replicas: 2}":       common + "2x5",
		noPools + listed(innerHost) + "router: {replicas: 0}":       common + "0x5",
		noPools + listed(innerHost) + "router: {nodeNames: [a, b]}": common + "2x5",
		noPools + listed(innerHost) + "router: {enabled: true}":     common + "2x5",
	} {
		if objects, _ := withoutCRDs(t, values); layout(objects) != want {
			t.Errorf("%s: got %s, want %s", values, layout(objects), want)
		}
	}
	if got := layout(mustTemplate(t, noPools+listed(innerHost))); got != common+"1x6" {
		t.Errorf("with the snapshot CRDs: got %s", got)
	}
}

func TestTheNotesSayWhyVolumeSnapshotsAreOff(t *testing.T) {
	for values, want := range map[string]bool{"": true, "snapshots: 'no'": false} {
		if _, notes := withoutCRDs(t, values); strings.Contains(notes, "no snapshot CRDs") != want {
			t.Errorf("%s: the notes are %s", values, notes)
		}
	}
}

func TestOnlyAnUpgradeWarnsOfARollback(t *testing.T) {
	values := "pools: []\n" + listed(innerHost)
	_, first := withoutCRDs(t, values)
	files, err := upgradeWith(t, values, values, "")
	if err != nil || strings.Contains(first, "roll back") || !strings.Contains(files[notesFile], "roll back") {
		t.Errorf("the first notes are %s, and those of the upgrade are %s: %v", first, files[notesFile], err)
	}
}

func TestOnlyEmptyRequestsAreFilled(t *testing.T) {
	for values, want := range map[string]string{
		"": "map[cpu:20m memory:56Mi]",
		"node: {resources: {requests: {cpu: 1}}}":                 "map[cpu:1 memory:56Mi]",
		"node: {resources: {requests: {cpu: 20m, memory: null}}}": "map[cpu:20m]",
		"node: {resources: {requests: null}}":                     "<nil>",
	} {
		got, _, _ := unstructured.NestedFieldNoCopy(containersOf(t, values)["DaemonSet/tarn"], "resources", "requests")
		if fmt.Sprint(got) != want {
			t.Errorf("%s: got %v, want %s", values, got, want)
		}
	}
}

func TestAHostOutsideNodeNetworksIsRefused(t *testing.T) {
	const other, cause = "nodeNetworks: 10.0.0.0/8\n", "which is outside nodeNetworks"
	outer := func(address string) string {
		return listed("{name: nas, address: "+address+", pools: {name: tank}}") + "router: {nodeNames: a}\n"
	}
	wantRefusals(t, map[string]string{
		noPools + other + listed(innerHost):                                          cause,
		noPools + "nodeNetworks: 10.0.0.0/8\n" + edited("192.0.2.10", "172.16.0.10"): cause,
		noPools + other + outer("192.0.2.11"):                                        cause,
		noPools + "nodeNetworks: 192.0.2.0/24\n" + outer("10.0.0.1"):                 cause,
		other: cause,
	})
	withoutCRDs(t, noPools+other+outer("172.16.0.10")) // a routed network
	withoutCRDs(t, noPools+other+edited("{name: tank}", "{name: tank, addresses: 10.0.0.1}"))
	withoutCRDs(t, noPools+other+listed(innerHost)+"nodeConfig: {nodeAddresses: 10.0.0.1}")
	withoutCRDs(t, noPools+"nodeNetworks: [10.0.0.0/8, 192.0.2.10/32]\n"+listed(innerHost))
	withoutCRDs(t, noPools+"nodeNetworks: '2001:db8::/64'\n"+edited("192.0.2.10", "'2001:db8::10'"))
}

func TestNodesNeedTheirNetworks(t *testing.T) {
	const none, advice = "nodeNetworks: []\n", "set nodeNetworks"
	wantRefusals(t, map[string]string{
		none:                               advice,
		none + noPools + listed(innerHost): advice,
		none + noPools + listed("{name: nas, address: 192.0.2.11, pools: {name: tank}}"): advice,
	})
	mustTemplate(t, none+"localOnly: true")
	mustTemplate(t, none+"controllerConfig: {nodeNetworks: 192.0.2.0/24}")
	mustTemplate(t, "nodeNetworks: [0.0.0.0/0, '::/0']")
}

// `helm template` cannot see the snapshot CRDs, so its upgrade must not remove their sidecar.
func TestATemplateKeepsTheSnapshotter(t *testing.T) {
	chart, err := loader.Load(Chart())
	if err != nil {
		t.Fatal(err)
	}
	files, err := renderChart(chart, "tarn", combinedWith(t, ""), Newest, nil)
	if err != nil || !strings.Contains(files["tarn/templates/controller.yaml"], "name: csi-snapshotter") {
		t.Errorf("the controller has no csi-snapshotter: %v", err)
	}
}

func TestNoNodePullsTheImageUnderItsDefaultName(t *testing.T) {
	for values, want := range map[string]string{
		"":                                      "Never",
		"image: {tag: v1}":                      "Never",
		"global: {imageRegistry: ghcr.io}":      "Never",
		"image: {pullPolicy: IfNotPresent}":     "IfNotPresent",
		"image: {repository: example.com/tarn}": "",
		"global: {imageRegistry: example.com}":  "",
	} {
		all := containersOf(t, "kmsProvider: {enabled: true}\n"+values)
		for _, name := range []string{"DaemonSet/tarn", "StatefulSet/tarn", "StatefulSet/kms"} {
			if got := all[name].Text("imagePullPolicy"); got != want {
				t.Errorf("%q: %s has the pull policy %q, want %q", values, name, got, want)
			}
		}
	}
}
