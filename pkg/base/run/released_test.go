package run

import (
	"testing"

	"github.com/tarn-csi/tarn/test/released"
)

func TestReleasedLabelValues(t *testing.T) {
	entries := []string{Other}
	for tool, verbs := range kinds {
		entries = append(entries, tool)
		for _, verb := range verbs {
			entries = append(entries, tool+" verb "+verb)
		}
	}
	released.Check(t, "metric-tool", entries)
}
