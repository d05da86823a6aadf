package valid

import (
	"regexp"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/manifests/render"
)

var taggedImage = regexp.MustCompile(`^[^:]+:\w[\w.-]{0,127}$`)

// Flux appends a digest to the chart's version. A label is also limited to 63 characters, and
// must end with a letter or a digit.
func TestKubernetesTakesEveryVersionOfTheChart(t *testing.T) {
	for _, version := range []string{
		"0.1.0+4f2a9c1d7e3b",
		"0.0.0-20260101000000-45f0f24abcde+4f2a9c1d7e3b.1",
		"1.0.0-" + strings.Repeat("a", 51) + "+4f2a9c1d7e3b",
		"1.0.0-" + strings.Repeat("a", 56) + ".b",
		"1.0.0-rc-",
	} {
		check(t, version, func() ([]render.Object, error) {
			values, err := render.Values("combined")
			if err != nil {
				return nil, err
			}
			objects, err := render.Packaged(version, version, values)
			for _, o := range objects {
				if o.Text("kind") != "DaemonSet" {
					continue
				}
				if image := tarn(o["spec"].(map[string]any))["image"].(string); !taggedImage.MatchString(image) {
					t.Errorf("no runtime can pull %s", image)
				}
			}
			return objects, err
		})
	}
}

func TestKubernetesTakesTheChartsCommonSettings(t *testing.T) {
	check(t, "common settings", func() ([]render.Object, error) {
		values, err := render.ParseValues(`
pools: {name: tank, parent: tank/csi, addresses: 192.0.2.10}
nodeNetworks: 192.0.2.0/24
kmsProvider: {enabled: true}
metrics: {enabled: true}
commonLabels: {tier: 1, managed: true, empty: ""}
commonParameters: {uid: 1000, thin: false}
seLinuxOptions: {type: spc_t}
extraEnv: [{name: A, value: 2}, {name: B, valueFrom: {secretKeyRef: {name: a, key: b}}}]`)
		if err != nil {
			return nil, err
		}
		return render.Template("tarn", values, render.Newest)
	})
}
