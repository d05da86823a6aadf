package view

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/status"
)

func TestAHostReportsItsProblemsOnlyWithoutARouter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Relay
		own := func() int { return len(r.Unreported(status.Host{Overdue: 1}).Problems()) }
		before := own()
		r.renew()
		during := own()
		time.Sleep(relayTimeout)
		if after := own(); before != 1 || during != 0 || after != 1 {
			t.Errorf("the host reports %d, %d and %d problems, want 1, 0 and 1", before, during, after)
		}
	})
}
