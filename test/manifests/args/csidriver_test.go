package args

import (
	"encoding/json"
	"slices"
	"testing"

	storagev1 "k8s.io/api/storage/v1"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/test/manifests/render"
)

// Each CSIDriver matches the configuration of its controller and its nodes.
// A controller may read only its own CSIDriver.
func TestTheCSIDriverFitsTheConfiguration(t *testing.T) {
	for _, with := range [][]string{{"combined"}, {"combined", "ephemeral"}, {"combined", "storage-capacity"}, {"combined-1.29"}, {"split"}} {
		objects, err := render.Kustomize(with[0], with[1:]...)
		if err != nil {
			t.Fatal(err)
		}
		specs := map[string]storagev1.CSIDriverSpec{}
		for _, o := range objects {
			if o.Text("kind") != "CSIDriver" {
				continue
			}
			raw, err := json.Marshal(o["spec"])
			if err != nil {
				t.Fatal(err)
			}
			var s storagev1.CSIDriverSpec
			if err := json.Unmarshal(raw, &s); err != nil {
				t.Fatal(err)
			}
			specs[o.Text("metadata", "name")] = s
		}
		for _, p := range pods(t, with[0], with[1:]...) {
			c := load(t, p)
			spec, ok := specs[c.DriverName]
			if !ok {
				t.Errorf("%q: %s has no CSIDriver", with, c.DriverName)
			}
			for _, f := range kube.CompareDriver(spec, c.Ephemeral.Pool != "") {
				if !f.IsCompatible() {
					t.Errorf("%q: %s of %s in mode %s is %s, and must be %s", with, f.Name, c.DriverName, c.Mode, f.Has, f.Needs)
				}
			}
			if c.Mode == config.Controller && !slices.Equal(readable(objects, p.spec["serviceAccountName"].(string)), []string{c.DriverName}) {
				t.Errorf("%q: the controller of %s may read the CSIDrivers %q", with, c.DriverName, readable(objects, p.spec["serviceAccountName"].(string)))
			}
		}
	}
}

// readable returns the names of the CSIDrivers that an account may get.
func readable(objects []render.Object, account string) (names []string) {
	roles := map[string]bool{}
	for _, o := range objects {
		if o.Text("kind") != "ClusterRoleBinding" {
			continue
		}
		for _, s := range items(o, "subjects") {
			if s["name"] == account {
				roles[o.Text("roleRef", "name")] = true
			}
		}
	}
	for _, o := range objects {
		if o.Text("kind") != "ClusterRole" || !roles[o.Text("metadata", "name")] {
			continue
		}
		for _, r := range items(o, "rules") {
			if slices.Contains(r["resources"].([]any), any("csidrivers")) && slices.Contains(r["verbs"].([]any), any("get")) {
				for _, n := range r["resourceNames"].([]any) {
					names = append(names, n.(string))
				}
			}
		}
	}
	return names
}
