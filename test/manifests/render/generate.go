package render

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/yaml"
)

const generatedHeader = "# `make overlays` generates this file from the chart in deploy/helm/tarn, whose templates explain each field.\n"

// splitSuffixes are the suffixes of the two drivers in the overlay split.
var splitSuffixes = []string{"-nfs", "-iscsi"}

// variants maps the directory of each overlay or component that builds on combined to its values.
var variants = map[string]struct{ values, kubernetes string }{
	"overlays/combined-1.29":      {"", "v1.29.0"},
	"overlays/encrypted":          {"kmsProvider: {enabled: true}", Newest},
	"components/chap-secrets":     {"chap: {secretsNamespace: tarn-chap}", Newest},
	"components/ephemeral":        {"ephemeral: {pool: tank}", Newest},
	"components/node-key-on-host": {"chap: {nodeKeyOnHost: true}", Newest},
	"components/storage-capacity": {"csiDriver: {storageCapacity: true}", Newest},
}

// Generate returns the files that derive from the chart, by their paths below Manifests.
func Generate() (map[string][]byte, error) {
	combined, err := plainObjects("combined", "", "", Newest)
	if err != nil {
		return nil, err
	}
	files := map[string][]Object{"overlays/combined/objects.yaml": combined}
	for _, suffix := range splitSuffixes {
		if files["overlays/split/"+suffix[1:]+"/objects.yaml"], err = plainObjects("split"+suffix, "tarn"+suffix, "", Newest); err != nil {
			return nil, err
		}
	}
	for dir, v := range variants {
		changed, err := plainObjects("combined", "", v.values, v.kubernetes)
		if err == nil {
			err = addDifferences(files, dir, combined, changed)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", dir, err)
		}
	}
	texts := map[string][]byte{}
	for name, objects := range files {
		texts[name] = []byte(generatedHeader)
		for _, o := range objects {
			text, err := yaml.Marshal(o)
			if err != nil {
				return nil, err
			}
			texts[name] = slices.Concat(texts[name], []byte("---\n"), text)
		}
	}
	return texts, nil
}

// plainObjects renders an example of the chart with further values. It omits Helm's marks, and the configuration files,
// which users edit. An empty instance omits that label, because the selectors of combined lack it and cannot change.
func plainObjects(example, instance, extra, kubernetes string) ([]Object, error) {
	values, err := Values(example)
	if err != nil {
		return nil, err
	}
	more, err := ParseValues(extra)
	if err != nil {
		return nil, err
	}
	maps.Copy(values, more)
	objects, err := Template(instance, values, kubernetes)
	objects = slices.DeleteFunc(objects, func(o Object) bool { return o.Text("kind") == "ConfigMap" && o["data"] != nil })
	for _, o := range objects {
		eachEntry(map[string]any(o), func(m map[string]any, key string) {
			switch {
			case key == "app.kubernetes.io/managed-by":
				m[key] = "kustomize"
			case key == "app.kubernetes.io/instance" && instance == "", key == "app.kubernetes.io/version", key == "helm.sh/chart", key == "checksum/config":
				delete(m, key)
			}
		})
	}
	return objects, err
}

// addDifferences adds the files of a variant: its further objects, and patches for the others. A component also works
// with split, where the names differ, so it has a patch for each kind, and binds the accounts of all overlays.
// A variant's kustomization.yaml deletes objects itself, because kubectl before 1.34 fails on a file with two deletions.
func addDifferences(files map[string][]Object, dir string, before, after []Object) error {
	isComponent := strings.HasPrefix(dir, "components/")
	add := func(file string, o Object) { files[path.Join(dir, file)] = append(files[path.Join(dir, file)], o) }
	addPatch := func(o, patch Object) {
		patch["apiVersion"], patch["kind"] = o["apiVersion"], o["kind"]
		metadata := maps.Clone(o["metadata"].(map[string]any))
		delete(metadata, "labels")
		if patch["metadata"] = metadata; isComponent {
			add(strings.ToLower(o.Text("kind"))+".yaml", patch)
		} else {
			add("patches.yaml", patch)
		}
	}
	for _, o := range after {
		old := find(before, o)
		switch {
		case old == nil && isComponent:
			add("objects.yaml", withSplitAccounts(o))
		case old == nil:
			add("objects.yaml", o)
		case !reflect.DeepEqual(old, o):
			patch, err := mergePatch(old, o)
			if err != nil {
				return err
			}
			addPatch(o, patch)
		}
	}
	return nil
}

func find(list []Object, like Object) Object {
	if i := slices.IndexFunc(list, func(o Object) bool { return o.String() == like.String() }); i >= 0 {
		return list[i]
	}
	return nil
}

func withSplitAccounts(o Object) Object {
	subjects, _ := o["subjects"].([]any)
	for _, suffix := range splitSuffixes {
		for _, s := range subjects {
			other := maps.Clone(s.(map[string]any))
			other["name"] = Object(other).Text("name") + suffix
			o["subjects"] = append(o["subjects"].([]any), other)
		}
	}
	return o
}

// mergePatch returns a strategic merge patch without the directives that kustomize does not know.
func mergePatch(from, to Object) (Object, error) {
	typed, err := scheme.Scheme.New(schema.FromAPIVersionAndKind(to.Text("apiVersion"), to.Text("kind")))
	if err != nil {
		return nil, err
	}
	before, beforeErr := json.Marshal(from)
	after, afterErr := json.Marshal(to)
	if err := cmp.Or(beforeErr, afterErr); err != nil {
		return nil, err
	}
	text, err := strategicpatch.CreateTwoWayMergePatch(before, after, typed)
	if err != nil {
		return nil, err
	}
	var patch Object
	err = json.Unmarshal(text, &patch)
	eachEntry(map[string]any(patch), func(m map[string]any, key string) {
		if strings.HasPrefix(key, "$") && key != "$patch" {
			delete(m, key)
		}
	})
	return patch, err
}

// eachEntry visits the entries of all maps in a tree.
func eachEntry(tree any, visit func(m map[string]any, key string)) {
	switch node := tree.(type) {
	case []any:
		for _, item := range node {
			eachEntry(item, visit)
		}
	case map[string]any:
		for key, value := range node {
			visit(node, key)
			eachEntry(value, visit)
		}
	}
}
