package valid

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/tarn-csi/tarn/test/lab/markdown"
	"github.com/tarn-csi/tarn/test/manifests/render"
)

func TestGitOpsExamplesInstallThePushedImage(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(render.Root(), "docs/gitops.md"))
	if err != nil {
		t.Fatal(err)
	}
	objects := map[string]render.Object{}
	for _, b := range markdown.Parse(string(page)).Blocks {
		if b.Language != "yaml" {
			continue
		}
		list, err := render.Objects([]byte(b.Text))
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range list {
			objects[o.Text("kind")] = o
		}
	}
	if objects["Namespace"].Text("metadata", "annotations", "kustomize.toolkit.fluxcd.io/prune") != "disabled" {
		t.Error("Flux can delete the namespace with the keys")
	}
	for kind, c := range map[string]struct {
		version, digest string
		values          []string
	}{
		"HelmRelease": {objects["OCIRepository"].Text("spec", "ref", "tag"), "+4f2a9c1d7e3b", []string{"spec", "values"}},
		"Application": {objects["Application"].Text("spec", "source", "targetRevision"), "", []string{"spec", "source", "helm", "valuesObject"}},
	} {
		check(t, kind, func() ([]render.Object, error) {
			values, _, err := unstructured.NestedMap(objects[kind], c.values...)
			if err != nil {
				return nil, err
			}
			rendered, err := render.Packaged(c.version+c.digest, c.version, values)
			for _, o := range rendered {
				if o.Text("kind") != "DaemonSet" {
					continue
				}
				if image := tarn(o["spec"].(map[string]any))["image"].(string); !strings.Contains(string(page), " docker://"+image+"\n") {
					t.Errorf("%s: the page does not push %s", kind, image)
				}
			}
			return rendered, err
		})
	}
}
