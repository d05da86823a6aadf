package monitoring

import (
	"context"
	"errors"
	"testing"

	"github.com/tarn-csi/tarn/pkg/status"
)

func TestTextOfHostsIsOnlyText(t *testing.T) {
	s := sources()
	s.LastReconcile, s.Fleet = nil, func() status.Fleet {
		sum := status.Summary{Version: hostile, Problems: []status.Problem{{Reason: hostile, Summary: hostile, Message: hostile, Advice: hostile}}, Pools: []status.PoolSummary{{Err: hostile}}}
		return status.Fleet{Hosts: []status.FleetHost{{Name: hostile, Summary: sum}}, Pools: []status.FleetPool{{Name: "tank", Unbound: []string{hostile}}}}
	}
	s.SearchHost = func(context.Context, string, Search) (Matches, error) { return Matches{}, errors.New("no answer") }
	d := open(t, s, "/")
	onlyText(t, d)
	mustSay(t, d.text("volumes"), "hosts that do not answer", "alert(1)")
}

func TestOneRouterExportsTheCSIDriverCheck(t *testing.T) {
	for _, isLeader := range []bool{true, false} {
		s, m := host(), NewMetrics("")
		s.Fleet = func() status.Fleet { return status.Fleet{IsLeader: isLeader} }
		m.Register(s)
		if _, found := samples(t, m)["tarn_csidriver_differs field=attachRequired"]; found != isLeader {
			t.Errorf("leader: %v, exported: %v", isLeader, found)
		}
	}
}
