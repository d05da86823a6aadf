// Package render renders the overlays and the chart as kubectl and helm do.
package render

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
)

// Object is a Kubernetes object decoded from JSON.
type Object map[string]any

// Text returns the string field at path, or "".
func (o Object) Text(path ...string) string {
	var at any = map[string]any(o)
	for _, p := range path {
		m, _ := at.(map[string]any)
		at = m[p]
	}
	s, _ := at.(string)
	return s
}

// String names the object.
func (o Object) String() string {
	return fmt.Sprintf("%s %s/%s", o.Text("kind"), o.Text("metadata", "namespace"), o.Text("metadata", "name"))
}

// Root returns the repository root, searching upward from the working directory.
func Root() string {
	dir, err := os.Getwd()
	if err != nil {
		panic(err)
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "deploy/helm/tarn")); err == nil {
			return dir
		}
	}
	panic("the working directory is outside the project")
}

// Manifests returns the directory of the overlays and components.
func Manifests() string { return filepath.Join(Root(), "deploy/kubernetes") }

// Overlays lists the installable overlays.
var Overlays = []string{"combined", "combined-1.29", "encrypted", "split", "csi-0.2"}

// Components maps each optional component to the overlays that it supports.
var Components = map[string][]string{
	"storage-capacity": {"combined", "combined-1.29", "split"},
	"ephemeral":        {"combined", "combined-1.29"},
	"chap-secrets":     {"combined", "combined-1.29", "split"},
	"node-key-on-host": {"combined", "combined-1.29", "split"},

	"without-snapshots": {"combined", "combined-1.29", "split"},
	"registry":          Overlays,
}

// For returns the components that support an overlay.
func For(overlay string) (list []string) {
	for name, overlays := range Components {
		if slices.Contains(overlays, overlay) {
			list = append(list, name)
		}
	}
	slices.Sort(list)
	return list
}

// built caches rendered overlays. It stores text because callers may modify the parsed
// objects.
var built sync.Map

// Kustomize builds deploy/kubernetes/overlays/NAME, with components on top.
func Kustomize(overlay string, components ...string) ([]Object, error) {
	key := strings.Join(append([]string{overlay}, components...), "+")
	if raw, ok := built.Load(key); ok {
		return Objects(raw.([]byte))
	}
	raw, err := build(overlay, components)
	if err != nil {
		return nil, err
	}
	built.Store(key, raw)
	return Objects(raw)
}

func build(overlay string, components []string) ([]byte, error) {
	disk := filesys.MakeFsOnDisk()
	folder := filepath.Join(Manifests(), "overlays", overlay)
	if len(components) > 0 {
		// Add the components in a temporary overlay, as a user would.
		top, err := filesys.NewTmpConfirmedDir()
		if err != nil {
			return nil, err
		}
		defer disk.RemoveAll(top.String()) //nolint:errcheck // a temporary folder
		base, err := filepath.Rel(top.String(), Manifests())
		if err != nil {
			return nil, err
		}
		text := "resources: [" + filepath.Join(base, "overlays", overlay) + "]\ncomponents:\n"
		for _, c := range components {
			text += "- " + filepath.Join(base, "components", c) + "\n"
		}
		folder = top.String()
		if err := disk.WriteFile(filepath.Join(folder, "kustomization.yaml"), []byte(text)); err != nil {
			return nil, err
		}
	}
	made, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(disk, folder)
	if err != nil {
		return nil, err
	}
	return made.AsYaml()
}

// Objects parses a stream of YAML documents and skips empty documents.
func Objects(raw []byte) ([]Object, error) {
	var list []Object
	decoder := yaml.NewDecoder(bytes.NewReader(raw))
	for {
		var doc map[string]any
		err := decoder.Decode(&doc)
		if err == io.EOF {
			return list, nil
		}
		if err != nil {
			return nil, err
		}
		if len(doc) == 0 {
			continue
		}
		// Convert through JSON, so that all numbers have the same type.
		text, err := json.Marshal(doc)
		if err != nil {
			return nil, err
		}
		var o Object
		if err := json.Unmarshal(text, &o); err != nil {
			return nil, err
		}
		list = append(list, o)
	}
}
