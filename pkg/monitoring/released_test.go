package monitoring

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/released"
)

func TestReleasedMetrics(t *testing.T) {
	var entries []string
	for _, f := range families(t) {
		entries = append(entries, f.GetName()+" "+strings.ToLower(f.GetType().String()))
		for _, m := range f.GetMetric() {
			for _, l := range m.GetLabel() {
				entries = append(entries, f.GetName()+" label "+l.GetName())
			}
		}
	}
	released.Check(t, "metric", entries)
}
