package move_test

import (
	"context"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/move"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// stagingNodes subscribe to the pool tank only if the drain waits for them.
type stagingNodes struct{ *rig.MovableHost }

func (stagingNodes) Missing(ctx context.Context, pool string, nodes []string) []string {
	if ctx.Err() != nil || pool != "tank" {
		return nodes
	}
	return nil
}

func TestOnlyAnUnforcedDrainWaitsForStages(t *testing.T) {
	for force, want := range map[bool]int{false: 2, true: 0} {
		m := rig.NewMovableHost(t)
		_, err := m.Mover().Drain(t.Context(), move.DrainRequest{Pool: "tank", Timeout: time.Minute, Force: force}, stagingNodes{m}, func(string) {})
		if err != nil || len(m.Awaited) != want {
			t.Errorf("force %v: the drain waited for %q: %v", force, m.Awaited, err)
		}
	}
}
