package valid

import (
	"fmt"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/tarn-csi/tarn/test/lab/markdown"
	"github.com/tarn-csi/tarn/test/manifests/render"
)

func TestChartAcceptsTheListsOfTheManual(t *testing.T) {
	pages, err := markdown.Read(render.Root())
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for _, d := range pages {
		for _, b := range d.Blocks {
			if !strings.HasPrefix(b.Text, "# hosts.yaml\n") {
				continue
			}
			found++
			check(t, fmt.Sprint(d.Path, ":", b.Line), func() ([]render.Object, error) {
				values := map[string]any{"nodeNetworks": "192.0.2.0/24"} // from the first installation
				if err := yaml.Unmarshal([]byte(b.Text), &values); err != nil {
					return nil, err
				}
				return render.Packaged("1.2.0", "1.2.0", values)
			})
		}
	}
	if found == 0 {
		t.Error("no list of hosts was found")
	}
}
