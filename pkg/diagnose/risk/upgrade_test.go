package risk

import (
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

func TestAnOlderHostEndangersThePublishedVolumes(t *testing.T) {
	pools := []report.Pool{{Name: "tank", Volumes: []report.Volume{{ID: "tank/idle"}, {ID: "tank/used", PublishedTo: []string{"worker-1@192.0.2.21"}}}}}
	if r := OfOlderHosts(nil, pools)[0]; len(r.Volumes) > 0 {
		t.Errorf("with all hosts upgraded, the risk is %+v", r)
	}
	if r := OfOlderHosts([]string{"192.0.2.2:9806"}, pools)[0]; !slices.Equal(r.Volumes, []string{"tank/used"}) || !strings.Contains(r.Cause, "192.0.2.2:9806") {
		t.Errorf("with an older host, the risk is %+v", r)
	}
}
