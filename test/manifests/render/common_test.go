package render

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	v2 "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// everything enables the optional objects, containers and variables.
const everything = `kmsProvider: {enabled: true}
csiDriver: {storageCapacity: true}
chap: {secretsNamespace: a}
metrics: {enabled: true, podMonitor: {enabled: true}, prometheusRule: {enabled: true}, dashboard: {enabled: true}}
`

func mustTemplate(t *testing.T, values string) []Object {
	t.Helper()
	objects, err := Template("tarn", combinedWith(t, values), Newest)
	if err != nil {
		t.Fatalf("%s: %v", values, err)
	}
	return objects
}

func wantRefusals(t *testing.T, cases map[string]string) {
	t.Helper()
	for values, want := range cases {
		if _, err := Template("tarn", combinedWith(t, values), Newest); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", values, err, want)
		}
	}
}

// containersOf returns the containers by kind and name, such as "DaemonSet/tarn".
func containersOf(t *testing.T, values string) map[string]Object {
	t.Helper()
	all := map[string]Object{}
	for _, o := range mustTemplate(t, values) {
		list, _, _ := unstructured.NestedSlice(o, "spec", "template", "spec", "containers")
		for _, item := range list {
			c := Object(item.(map[string]any))
			all[o.Text("kind")+"/"+c.Text("name")] = c
		}
	}
	if len(all) < 9 {
		t.Fatalf("only %d containers were found", len(all))
	}
	return all
}

func TestCommonLabelsReachAllObjectsButNoSelector(t *testing.T) {
	for _, o := range mustTemplate(t, everything+"commonLabels: {team: a, tier: 1, app.kubernetes.io/name: b}\nnode: {podLabels: {tier: ''}}") {
		for _, path := range [][]string{{"metadata", "labels"}, {"spec", "template", "metadata", "labels"}} {
			labels, found, err := unstructured.NestedStringMap(o, path...)
			tier := "1"
			if o.Text("kind") == "DaemonSet" && path[0] == "spec" {
				tier = ""
			}
			if err != nil || (found || path[0] == "metadata") && (labels["team"] != "a" || labels["tier"] != tier || labels["app.kubernetes.io/name"] != "tarn") {
				t.Errorf("%s has the %v %v, %v", o, path, labels, err)
			}
		}
		if o.Text("spec", "selector", "matchLabels", "team")+o.Text("spec", "podSelector", "matchLabels", "team") != "" {
			t.Errorf("%s selects by a common label, which could then never change", o)
		}
	}
}

func TestImageRegistryAppliesToAllImages(t *testing.T) {
	_, tag, _ := strings.Cut(containersOf(t, everything)["DaemonSet/tarn"].Text("image"), ":")
	for name, c := range containersOf(t, everything+"global: {imageRegistry: 'example.com:5000/mirror/', other: [1]}") {
		if image := c.Text("image"); image != "example.com:5000/mirror/tarn-csi/tarn:"+tag && !strings.HasPrefix(image, "example.com:5000/mirror/sig-storage/") {
			t.Errorf("%s has the image %s", name, image)
		}
	}
	for values, want := range map[string]string{
		"image: {repository: team/tarn}\nglobal: {imageRegistry: example.com}":            "example.com/team/tarn:" + tag,
		"image: {repository: localhost/tarn}\nglobal: {imageRegistry: example.com}":       "example.com/tarn:" + tag,
		"image: {repository: example.com/a/tarn}\nglobal: {imageRegistry: example.com/a}": "example.com/a/tarn:" + tag,
		"image: {repository: 'example.com:5000/tarn'}":                                    "example.com:5000/tarn:" + tag,
		"image: {repository: example.com/tarn@sha256, tag: abc}":                          "example.com/tarn@sha256:abc",
	} {
		if got := containersOf(t, values)["DaemonSet/tarn"].Text("image"); got != want {
			t.Errorf("%s: got %s, want %s", values, got, want)
		}
	}
	wantRefusals(t, map[string]string{
		"image: {repository: 'example.com:5000/tarn:v1'}":    "image.tag",
		"image: {repository: 'tarn:v1'}":                     "image.tag",
		"image: {repository: 'example.com/tarn@sha256:abc'}": "image.tag",
		"global: {imageRegistry: 'https://example.com'}":     "without https://",
	})
}

func TestExtraEnvReachesTarn(t *testing.T) {
	all := containersOf(t, everything+"extraEnv: [{name: A, value: 1000000}, {name: B, value: b}]\nnode: {extraEnv: {name: A, value: ' a'}}")
	for name, want := range map[string]string{
		"StatefulSet/tarn": "map[name:A value:1000000] map[name:B value:b]]",
		"DaemonSet/tarn":   `value::19805] map[name:B value:b] map[name:A value: a]]`,
	} {
		if got := fmt.Sprint(all[name]["env"]); !strings.HasSuffix(got, want) {
			t.Errorf("%s has %s", name, got)
		}
	}
	// Server-side apply refuses a variable that is listed twice.
	refused := map[string]string{"extraEnv: {name: A, value: a, valueFrom: {}}": "remove one", "extraEnv: {A: a}": "extraEnv[0].A is unknown"}
	for _, c := range containersOf(t, everything) {
		if c.Text("name") == "tarn" {
			for _, variable := range c["env"].([]any) {
				refused["extraEnv: {name: "+Object(variable.(map[string]any)).Text("name")+"}"] = "that the chart does not set"
			}
		}
	}
	wantRefusals(t, refused)
}

func TestSELinuxOptionsReachTheUnprivilegedContainers(t *testing.T) {
	for name, c := range containersOf(t, everything+"seLinuxOptions: {type: spc_t}") {
		if got := c.Text("securityContext", "seLinuxOptions", "type"); (got == "spc_t") == (c.Text("name") == "tarn") {
			t.Errorf("%s has the type %q", name, got)
		}
	}
}

func TestDisruptionBudgetCanBeDisabled(t *testing.T) {
	for value, want := range map[string]bool{"null": true, "true": true, "false": false, "'No'": false} {
		objects := mustTemplate(t, "controller: {podDisruptionBudget: {enabled: "+value+"}}")
		if slices.ContainsFunc(objects, func(o Object) bool { return o.Text("kind") == "PodDisruptionBudget" }) != want {
			t.Errorf("%s: want a budget: %t", value, want)
		}
	}
}

func TestChartWorksAsADependency(t *testing.T) {
	for text, want := range map[string]bool{
		"tarn: {enabled: false}": false,
		"tarn: {enabled: 'no'}":  false,
		"global: {imageRegistry: example.com}\ntarn: {enabled: true, nodeNetworks: 192.0.2.0/24, pools: [{name: a, parent: a/b, addresses: 192.0.2.1}]}": true,
	} {
		child, err := loader.Load(Chart())
		if err != nil {
			t.Fatal(err)
		}
		parent := &v2.Chart{Metadata: &v2.Metadata{Name: "parent", Version: "1.0.0", APIVersion: "v2", KubeVersion: "*"}}
		parent.AddDependency(child)
		values, err := ParseValues(text)
		if err != nil {
			t.Fatal(err)
		}
		files, err := renderChart(parent, "tarn", values, Newest, nil)
		all := ""
		for _, content := range files {
			all += strings.TrimSpace(content)
		}
		if err != nil || (all != "") != want || strings.Contains(all, "example.com/tarn-csi/tarn") != want {
			t.Errorf("%s: %v\n%.500s", text, err, all)
		}
	}
}

func TestNetworkOfAnAddressIsSuggested(t *testing.T) {
	wantRefusals(t, map[string]string{
		"nodeNetworks: 192.0.2.10/24":          "write 192.0.2.0/24",
		"nodeNetworks: 192.0.2.200/25":         "write 192.0.2.128/25",
		"nodeNetworks: 192.0.2.10/0":           "write 0.0.0.0/0",
		"nodeNetworks: '2001:DB8:a0::10/64'":   "write 2001:db8:a0::/64",
		"nodeNetworks: '2001:db8::1/0'":        "write ::/0",
		"nodeNetworks: '1:2:3:4:5:6:70:8/112'": "write 1:2:3:4:5:6:70:0/112",
	})
}

func TestRetiredPoolsAreRenderedOnlyIfSet(t *testing.T) {
	for values, want := range map[string]string{"": "", "retiredPools: old, older": "retiredPools:\n- old\n- older\n"} {
		for _, o := range mustTemplate(t, values) {
			text := o.Text("data", "controller.yaml")
			if text != "" && (!strings.Contains(text, want) || strings.Contains(text, "retired") != (want != "")) || strings.Contains(o.Text("data", "node.yaml"), "retired") {
				t.Errorf("%q: %v", values, o["data"])
			}
		}
	}
	wantRefusals(t, map[string]string{"retiredPools: tank": "also in pools"})
}
