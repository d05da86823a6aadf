package args

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/manifests/render"
)

func objectsOf(t *testing.T, overlay string, components ...string) []render.Object {
	t.Helper()
	objects, err := render.Kustomize(overlay, components...)
	if err != nil {
		t.Fatal(err)
	}
	return objects
}

const protectedLabel = "node-restriction.kubernetes.io/tarn-storage-host"

func TestNoKubeletCanAttractTheController(t *testing.T) {
	for _, overlay := range render.Overlays {
		for _, p := range pods(t, overlay) {
			spec := render.Object(p.spec)
			// Kubernetes protects labels from 1.13 on.
			byLabel := spec.Text("nodeSelector", protectedLabel) == "true" && overlay != "csi-0.2"
			if p.kind == "StatefulSet" && !byLabel && spec.Text("nodeName") == "" {
				t.Errorf("%s: the controller selects %v", overlay, spec["nodeSelector"])
			}
		}
	}
}

func TestOnlyTheComponentLetsNodesPullTheImage(t *testing.T) {
	for _, overlay := range render.Overlays {
		for want, components := range map[string][]string{"Never": nil, "IfNotPresent": {"registry"}} {
			for _, p := range pods(t, overlay, components...) {
				for _, c := range slices.Concat(items(p.spec, "initContainers"), items(p.spec, "containers")) {
					if c := render.Object(c); strings.Contains(c.Text("image"), "/tarn:") && c.Text("imagePullPolicy") != want {
						t.Errorf("%s with %v: %s of the %s has the pull policy %q, want %s", overlay, components, c.Text("name"), p.kind, c.Text("imagePullPolicy"), want)
					}
				}
			}
		}
	}
}

func TestNodePodsHaveNoTokenAndNoRole(t *testing.T) {
	for _, overlay := range render.Overlays {
		for _, p := range pods(t, overlay) {
			if p.kind != "DaemonSet" {
				continue
			}
			if p.spec["automountServiceAccountToken"] != false {
				t.Errorf("%s: node pods have a token", overlay)
			}
			account := p.spec["serviceAccountName"]
			for _, o := range objectsOf(t, overlay) {
				bound := slices.ContainsFunc(items(o, "subjects"), func(s map[string]any) bool { return s["name"] == account })
				if bound || o.Text("metadata", "name") == account && len(items(o, "rules")) > 0 {
					t.Errorf("%s: %s gives rights to node pods", overlay, o)
				}
			}
			if overlay == "csi-0.2" {
				registrar := named(t, items(p.spec, "containers"), "driver-registrar")
				mount := named(t, items(registrar, "volumeMounts"), "kubeconfig")
				if mount["mountPath"] != flag(t, registrar, "kubeconfig") || mount["readOnly"] != true {
					t.Errorf("the registrar's kubeconfig is mounted as %v", mount)
				}
			}
		}
	}
}

// docs/security.md promises that a node then receives no key of another node.
func TestNodeKeyOnHostMountsNoSecret(t *testing.T) {
	for _, overlay := range render.Components["node-key-on-host"] {
		for _, p := range pods(t, overlay, "node-key-on-host") {
			for _, v := range items(p.spec, "volumes") {
				if p.kind == "DaemonSet" && v["secret"] != nil {
					t.Errorf("%s: node pods mount %v", overlay, v["secret"])
				}
			}
		}
	}
}

func TestAttacherListsVolumesInPages(t *testing.T) {
	// The attacher of csi-0.2 never lists volumes.
	for _, overlay := range []string{"combined", "combined-1.29", "split"} {
		for _, p := range pods(t, overlay) {
			if p.kind != "StatefulSet" {
				continue
			}
			value := flag(t, named(t, items(p.spec, "containers"), "csi-attacher"), "max-entries")
			if n, err := strconv.Atoi(value); err != nil || n < 1 || n > 1000 {
				t.Errorf("%s: --max-entries is %q", overlay, value)
			}
		}
	}
}

func TestEveryUserCanWriteToShippedClasses(t *testing.T) {
	for _, overlay := range render.Overlays {
		for _, o := range objectsOf(t, overlay) {
			if mode := o.Text("parameters", "mode"); o.Text("kind") == "StorageClass" && mode != "0777" {
				t.Errorf("%s: %s has the mode %q", overlay, o, mode)
			}
		}
	}
}
