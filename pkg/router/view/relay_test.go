package view

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

func TestAHostReportsItsPoolsOnlyWithoutARouter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Relay
		own := r.Unreported(func() report.Reconcile { return report.Reconcile{Pools: make([]report.Pool, 1)} })
		before := len(own().Pools)
		r.renew()
		during := len(own().Pools)
		time.Sleep(relayTimeout)
		if after := len(own().Pools); before != 1 || during != 0 || after != 1 {
			t.Errorf("the host reports %d, %d and %d pools, want 1, 0 and 1", before, during, after)
		}
	})
}
