package router

import (
	"fmt"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestARouterReportsWhatAPoolHasLost(t *testing.T) {
	s, _, _ := twoHosts(t)
	first := s.startRouter()
	onA, onB := first.creates(request("one", "pool=a"), "a"), first.creates(request("two", "pool=b"), "b")
	first.stop()
	cluster := fakekube.Expecting(s.cluster, s.Config.DriverName, onA.GetVolumeId(), onB.GetVolumeId(), "b/one", "a/one@pruned", "unknown/v")
	s.Config.Kubeconfig, s.Config.ReconcileInterval = fakekube.Kubeconfig(t, cluster), time.Second
	r := s.startRouter()
	poll.Retry(t, "the losses are reported", func() error {
		problems, err := api.GetProblems.Call(t.Context(), r.commands, admin.None{}, nil)
		got := map[status.Reason]string{}
		for _, p := range problems {
			got[p.Reason] = p.Message
		}
		if got[status.VolumeLost] != "the pool has no volume for the claim shop/one (b/one)" ||
			got[status.SnapshotLost] != "the pool has no snapshot for the VolumeSnapshot shop/pruned (a/one@pruned)" {
			return fmt.Errorf("got %v, %v", got, err)
		}
		return nil
	})
}
