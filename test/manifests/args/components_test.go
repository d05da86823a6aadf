package args

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/manifests/render"
)

// A component grants its permissions to every controller. A CSIDriver with storageCapacity
// has a provisioner that publishes capacities.
func TestComponentsReachEveryController(t *testing.T) {
	for component, overlays := range render.Components {
		for _, overlay := range overlays {
			objects, err := render.Kustomize(overlay, component)
			if err != nil {
				t.Fatal(err)
			}
			var accounts []string
			publishing, promised := true, false
			for _, p := range pods(t, overlay, component) {
				if p.kind == "StatefulSet" {
					account := p.spec["serviceAccountName"].(string)
					accounts = append(accounts, account)
					if overlay != "csi-0.2" {
						accounts = append(accounts, strings.Replace(account, "controller", "sidecars", 1))
					}
					provisioner := named(t, items(p.spec, "containers"), "csi-provisioner")
					publishing = publishing && slices.Contains(arguments(t, provisioner), "--enable-capacity")
				}
			}
			for _, o := range objects {
				switch o.Text("kind") {
				case "RoleBinding":
					if regexp.MustCompile(`^tarn-(keys|claims|sidecar-token|node-loss)`).MatchString(o.Text("metadata", "name")) {
						continue // each driver has its own
					}
					for _, account := range accounts {
						if !slices.ContainsFunc(items(o, "subjects"), func(s map[string]any) bool { return s["name"] == account && s["namespace"] == "tarn" }) {
							t.Errorf("%s with %s: %s is not for %s", overlay, component, o, account)
						}
					}
				case "CSIDriver":
					promised = promised || o["spec"].(map[string]any)["storageCapacity"] == true
				}
			}
			if promised != (component == "storage-capacity") || promised && !publishing {
				t.Errorf("%s with %s: capacities are promised: %t, published: %t", overlay, component, promised, publishing)
			}
		}
	}
}

var (
	componentRow = regexp.MustCompile("(?m)^\\| `([a-z-]+)` \\| (`[^|]+`) \\|")
	quoted       = regexp.MustCompile("`([^`]+)`")
)

// The README's table lists the overlays that each component supports.
func TestTheTableOfComponentsIsTrue(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(render.Root(), "deploy/kubernetes/README.md"))
	if err != nil {
		t.Fatal(err)
	}
	listed := map[string][]string{}
	for _, row := range componentRow.FindAllStringSubmatch(string(page), -1) {
		for _, overlay := range quoted.FindAllStringSubmatch(row[2], -1) {
			listed[row[1]] = append(listed[row[1]], overlay[1])
		}
	}
	if !reflect.DeepEqual(listed, render.Components) {
		t.Errorf("the page has\n%v, the tests\n%v", listed, render.Components)
	}
}
