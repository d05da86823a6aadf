package args

import (
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/manifests/render"
)

// Each class names an installed driver and uses only known parameters.
func TestClassesAreOnesThatTarnTakes(t *testing.T) {
	for _, overlay := range render.Overlays {
		objects, err := render.Kustomize(overlay)
		if err != nil {
			t.Fatal(err)
		}
		drivers := []string{}
		for _, o := range objects {
			if o.Text("kind") == "CSIDriver" {
				drivers = append(drivers, o.Text("metadata", "name"))
			}
		}
		if overlay == "csi-0.2" {
			drivers = []string{"io.github.tarn-csi"}
		}
		classes := 0
		for _, o := range objects {
			var name string
			var known []string
			switch o.Text("kind") {
			case "StorageClass":
				name, known = o.Text("provisioner"), class.KnownParameters()
				protocol := o.Text("parameters", "protocol")
				if strings.HasPrefix(name, "io.github.tarn-csi-") && name != "io.github.tarn-csi-"+protocol {
					t.Errorf("%s: %s is of %s, for %s", overlay, o, name, protocol)
				}
				// The kubelet uses the volume's fsType to decide whether to apply fsGroup.
				if fs := o.Text("parameters", "csi.storage.k8s.io/fstype") + o.Text("parameters", "fsType"); (fs != "") != (protocol == volume.ISCSI) {
					t.Errorf("%s: %s over %s has the filesystem %q", overlay, o, protocol, fs)
				}
			case "VolumeAttributesClass":
				name, known = o.Text("driverName"), class.MutableParameters("")
			case "VolumeSnapshotClass":
				name = o.Text("driver")
			default:
				continue
			}
			classes++
			if !slices.Contains(drivers, name) {
				t.Errorf("%s: %s is of %s, the drivers are %q", overlay, o, name, drivers)
			}
			parameters, _ := o["parameters"].(map[string]any)
			for key := range parameters {
				if !slices.Contains(known, key) && !strings.HasPrefix(key, "csi.storage.k8s.io/") {
					t.Errorf("%s: %s has the parameter %s", overlay, o, key)
				}
			}
		}
		if classes < 3 {
			t.Errorf("%s has %d classes", overlay, classes)
		}
	}
}
