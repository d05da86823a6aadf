package render

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"
	"helm.sh/helm/v4/pkg/chart/v2/lint/support"
)

// releases pairs the chart's example values with the equivalent overlays.
var releases = []struct {
	overlay    string
	components []string
	kubernetes string
	values     []string // example names, also used as release names
	extra      map[string]any
}{
	{overlay: "combined", kubernetes: Newest, values: []string{"combined"}},
	{overlay: "combined-1.29", kubernetes: "v1.29.0", values: []string{"combined"}},
	{overlay: "encrypted", kubernetes: Newest, values: []string{"combined"},
		extra: map[string]any{"kmsProvider": map[string]any{"enabled": true}}},
	{overlay: "split", kubernetes: Newest, values: []string{"split-nfs", "split-iscsi"}},
	{overlay: "combined", components: []string{"storage-capacity"}, kubernetes: Newest, values: []string{"combined"},
		extra: map[string]any{"csiDriver": map[string]any{"storageCapacity": true}}},
	{overlay: "combined", components: []string{"chap-secrets"}, kubernetes: Newest, values: []string{"combined"},
		extra: map[string]any{"chap": map[string]any{"secretsNamespace": "tarn-chap"}}},
	{overlay: "combined", components: []string{"node-key-on-host"}, kubernetes: Newest, values: []string{"combined"},
		extra: map[string]any{"chap": map[string]any{"nodeKeyOnHost": true}}},
	{overlay: "combined", components: []string{"ephemeral"}, kubernetes: Newest, values: []string{"combined"},
		extra: map[string]any{"ephemeral": map[string]any{"pool": "tank"}}},
}

func TestGeneratedFilesAreCurrent(t *testing.T) {
	files, err := Generate()
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range files {
		if got, err := os.ReadFile(filepath.Join(Manifests(), name)); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s differs from the chart (%v): run `make overlays`", name, err)
		}
	}
}

func TestChartAndKustomizeMakeTheSame(t *testing.T) {
	for _, r := range releases {
		t.Run(strings.Join(append([]string{r.overlay}, r.components...), "+"), func(t *testing.T) {
			objects, err := Kustomize(r.overlay, r.components...)
			if err != nil {
				t.Fatal(err)
			}
			want, got := byName(t, objects), map[string]any{}
			followCapacitySteps(want, r.components)
			if r.overlay == "encrypted" { // only the component registry needs this annotation
				delete(want["StatefulSet tarn/tarn-controller"].(map[string]any)["metadata"].(map[string]any), "annotations")
			}
			for _, name := range r.values {
				values := read(t, name)
				for k, v := range r.extra {
					values[k] = v
				}
				objects, err := Template(name, values, r.kubernetes)
				if err != nil {
					t.Fatal(err)
				}
				for k, v := range byName(t, objects) {
					if got[k] != nil {
						t.Errorf("%s: %s is made twice", name, k)
					}
					got[k] = v
				}
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("kustomize (-) and helm (+) differ:\n%s", diff)
			}
		})
	}
}

// followCapacitySteps makes the change that the README leaves to users, because a component cannot edit a configuration file.
func followCapacitySteps(objects map[string]any, components []string) {
	for name, o := range objects {
		if name == "ConfigMap tarn/tarn-node" && slices.Contains(components, "storage-capacity") {
			o.(map[string]any)["data"].(map[string]any)["node.yaml"].(map[string]any)["topology"] = map[string]any{"kubernetes.io/os": "linux"}
		}
	}
}

func read(t *testing.T, name string) map[string]any {
	t.Helper()
	values, err := Values(name)
	if err != nil {
		t.Fatal(err)
	}
	return values
}

// byName indexes objects by name and removes tool-specific metadata.
func byName(t *testing.T, list []Object) map[string]any {
	t.Helper()
	m := map[string]any{}
	accounts := map[string]bool{}
	for _, o := range list {
		accounts[o.String()] = true
	}
	for _, o := range list {
		if o.Text("kind") == "Namespace" {
			continue // Helm creates namespaces separately
		}
		if subjects, ok := o["subjects"].([]any); ok {
			// A component binds the accounts of all overlays. Ignore those that do not exist here.
			o["subjects"] = slices.DeleteFunc(subjects, func(s any) bool {
				who := Object(s.(map[string]any))
				return !accounts[fmt.Sprintf("%s %s/%s", who.Text("kind"), who.Text("namespace"), who.Text("name"))]
			})
		}
		plain(t, map[string]any(o))
		metadata := o["metadata"].(map[string]any)
		delete(metadata, "labels")
		if o.Text("kind") == "ConfigMap" {
			metadata["name"] = hash.ReplaceAllString(o.Text("metadata", "name"), "")
		}
		if m[o.String()] != nil {
			t.Errorf("%s is made twice", o)
		}
		m[o.String()] = map[string]any(o)
	}
	return m
}

// hash matches the suffix that kustomize appends to a ConfigMap's name.
var hash = regexp.MustCompile(`-[bcdfghkmt2-9]{10}$`)

// marks are the labels and annotations that one of the tools adds.
var marks = []string{"app.kubernetes.io/instance", "app.kubernetes.io/version", "app.kubernetes.io/managed-by", "helm.sh/chart", "checksum/config"}

func plain(t *testing.T, m map[string]any) {
	t.Helper()
	for _, name := range marks {
		delete(m, name)
	}
	for key, value := range m {
		switch v := value.(type) {
		case map[string]any:
			if key == "configMap" {
				v["name"] = hash.ReplaceAllString(v["name"].(string), "")
			}
			plain(t, v)
		case []any:
			for _, item := range v {
				if i, ok := item.(map[string]any); ok {
					plain(t, i)
				}
			}
			// Order is irrelevant for these lists, unlike for env.
			if key == "containers" || key == "volumes" {
				slices.SortFunc(v, func(a, b any) int {
					return strings.Compare(a.(map[string]any)["name"].(string), b.(map[string]any)["name"].(string))
				})
			}
			if key == "env" {
				slices.SortStableFunc(v, func(a, b any) int {
					return strings.Compare(a.(map[string]any)["name"].(string), b.(map[string]any)["name"].(string))
				})
			}
		case string:
			// Compare configuration files by their parsed content.
			if strings.HasSuffix(key, ".yaml") {
				var content any
				if err := yaml.Unmarshal([]byte(v), &content); err != nil {
					t.Errorf("%s: %v", key, err)
				}
				m[key] = content
			}
		}
	}
}

func TestHelmLint(t *testing.T) {
	for _, name := range []string{"combined", "split-nfs", "split-iscsi", "hosts"} {
		for _, m := range Lint(read(t, name)) {
			if m.Severity > support.InfoSev {
				t.Errorf("%s: %v", name, m)
			}
		}
	}
}

// The schema or the templates must reject these values.
func TestValuesThatAreRefused(t *testing.T) {
	for part, change := range map[string]func(map[string]any){
		"pools is empty":        func(v map[string]any) { delete(v, "pools") },
		"protocols":             func(v map[string]any) { v["protocols"] = []any{"smb"} },
		"pool":                  func(v map[string]any) { v["pool"] = "tank" },
		"/pools/0":              func(v map[string]any) { v["pools"] = []any{map[string]any{"name": "tank"}} },
		"pools[0].chap is":      func(v map[string]any) { v["pools"].([]any)[0].(map[string]any)["chap"] = "no" },
		"/image":                func(v map[string]any) { v["image"] = map[string]any{"name": "x"} },
		"ports.node is":         func(v map[string]any) { v["ports"] = map[string]any{"node": 80} },
		"nameSuffix is":         func(v map[string]any) { v["nameSuffix"] = "_x" },
		"/csiDriver":            func(v map[string]any) { v["csiDriver"] = map[string]any{"attachRequired": false} },
		"/storageClasses":       func(v map[string]any) { v["storageClasses"] = []any{map[string]any{"name": "x"}} },
		"ephemeral.maxBytes is": func(v map[string]any) { v["ephemeral"] = map[string]any{"maxBytes": 4096} },
		`is "fast", and pools has tank`: func(v map[string]any) {
			v["ephemeral"] = map[string]any{"pool": "fast"}
		},
		"outside the cluster": func(v map[string]any) {
			v["ephemeral"], v["pools"] = map[string]any{"pool": "tank"}, nil
			v["hosts"] = map[string]any{"name": "a", "address": "192.0.2.10", "pools": map[string]any{"name": "tank"}}
		},
		"storageClasses[0].mountOptions is": func(v map[string]any) {
			v["storageClasses"] = []any{map[string]any{"name": "x", "parameters": map[string]any{}, "mountOptions": []any{"-o hard"}}}
		},
		"PeriodSeconds": func(v map[string]any) {
			v["csiDriver"] = map[string]any{"nodeAllocatableUpdatePeriodSeconds": 5}
		},
	} {
		values := read(t, "combined")
		change(values)
		if _, err := Template("tarn", values, Newest); err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("%s: %v", part, err)
		}
	}
}

// A field is rendered only for Kubernetes versions that support it.
func TestFieldsOfLaterVersions(t *testing.T) {
	since := map[string]string{"nodeAllocatableUpdatePeriodSeconds": "v1.33.0", "preventPodSchedulingIfMissing": "v1.35.0", "VolumeAttributesClass": "v1.34.0"}
	for _, version := range []string{"v1.29.0", "v1.32.9", "v1.33.0", "v1.33.5-gke.1", "v1.34.0", "v1.35.0-rc.1", "v1.35.0", Newest} {
		values := read(t, "combined")
		values["csiDriver"] = map[string]any{"preventPodSchedulingIfMissing": true, "nodeAllocatableUpdatePeriodSeconds": 60}
		objects, err := Template("tarn", values, version)
		if err != nil {
			t.Errorf("%s: %v", version, err)
		}
		have := map[string]bool{}
		for _, o := range objects {
			have[o.Text("kind")] = true
			if o.Text("kind") == "CSIDriver" {
				for field := range o["spec"].(map[string]any) {
					have[field] = true
				}
			}
		}
		for what, first := range since {
			if want := strings.Compare(version[:5], first[:5]) >= 0; have[what] != want {
				t.Errorf("%s: %s is rendered: %t, want %t", version, what, have[what], want)
			}
		}
	}
	if _, err := Template("tarn", read(t, "combined"), "v1.28.9"); err == nil || !strings.Contains(err.Error(), "1.29") {
		t.Errorf("an older version: %v", err)
	}
}
