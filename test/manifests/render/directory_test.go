package render

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// With the component, users list the servers in their own configuration files. All other
// objects equal those of the chart.
func TestChartAndComponentRunTwoHosts(t *testing.T) {
	for _, overlay := range []string{"combined", "appliance"} {
		values := read(t, overlay)
		values["directory"] = map[string]any{"servers": []any{"192.0.2.10", "2001:db8::11"}}
		chart, err := Template(overlay, values, Newest)
		if err != nil {
			t.Fatal(err)
		}
		component, err := Kustomize(overlay, "two-hosts")
		if err != nil {
			t.Fatal(err)
		}
		want, got := byName(t, component), byName(t, withOneAccount(chart))
		for _, name := range []string{"ConfigMap tarn/tarn-controller", "ConfigMap tarn/tarn-node"} {
			if text := fmt.Sprint(got[name]); want[name] != nil && !strings.Contains(text, "192.0.2.10:9806 [2001:db8::11]:9806") {
				t.Errorf("%s: %s lacks the servers: %s", overlay, name, text)
			}
			delete(want, name)
			delete(got, name)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: kustomize (-) and helm (+) differ:\n%s", overlay, diff)
		}
	}
}
