package ended

import (
	"context"
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

type node struct {
	lost    []*stagerecord.Stage
	severed []string
}

func (n *node) LostDisks(context.Context) ([]*stagerecord.Stage, error) { return n.lost, nil }

func (n *node) Sever(_ context.Context, stage *stagerecord.Stage) error {
	n.severed = append(n.severed, stage.VolumeID)
	return nil
}

func TestOnlyTheStatementOfItsHostEndsADisk(t *testing.T) {
	n := &node{}
	for _, id := range []string{"tank/ended", "tank/continues", "tank/later", "silent/disk"} {
		n.lost = append(n.lost, &stagerecord.Stage{VolumeID: id, Target: attach.Target{Serial: "serial", Publication: 2}})
	}
	ask := func(_ context.Context, pool string, _ []volume.Access) []volume.Access {
		if pool != "tank" {
			return nil
		}
		return []volume.Access{
			{VolumeID: "tank/ended", Serial: "serial", Node: "worker", Publication: 2},
			{VolumeID: "tank/later", Serial: "serial", Node: "worker", Publication: 1},
			{VolumeID: "silent/disk", Serial: "serial", Node: "worker", Publication: 2},
		}
	}
	err := Watcher{Node: n, NodeName: "worker", Ask: ask, Log: quiet.Logger()}.Check(t.Context())
	if err != nil || !slices.Equal(n.severed, []string{"tank/ended"}) {
		t.Errorf("severed %q, %v", n.severed, err)
	}
}
