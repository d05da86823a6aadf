package view_test

import (
	"context"
	"testing"

	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/fleet/router/view"
)

func TestOnlyTheServingHostCanReportALoss(t *testing.T) {
	s := newSite(t)
	start := func(name, pool string, state directory.State) {
		h := s.NewHost(name, pool)
		view.HandleLost(h.Calls, func(_ context.Context, _ string, ids []string) (map[string]bool, error) {
			if name != "active" {
				t.Errorf("the host %s was asked for %v", name, ids)
			}
			return map[string]bool{ids[0]: true}, nil
		})
		h.Start(state)
	}
	start("standby", "tank", directory.Exported)
	start("active", "tank", directory.Online)
	start("draining", "moving", directory.Draining)
	s.add("old", directory.Online, pool("old", 0))
	reader := view.NewReader(s.query())
	for _, pool := range []string{"tank", "moving", "old", "retired"} {
		found, err := reader.FindLost(t.Context(), pool, []string{pool + "/v"})
		if found[pool+"/v"] != (pool == "tank") || (err != nil) != (pool == "old") {
			t.Errorf("pool %s: got %v, %v", pool, found, err)
		}
	}
}
