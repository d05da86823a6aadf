package monitoring

import (
	"context"
	"errors"
	"testing"
)

func TestTextOfHostsIsOnlyText(t *testing.T) {
	s := sources()
	s.LastReconcile, s.Fleet = nil, func() Fleet {
		sum := Summary{Version: hostile, Problems: []problem{{bad, hostile, hostile}}, Pools: []PoolSummary{{Err: hostile}}}
		return Fleet{Hosts: []FleetHost{{Name: hostile, Summary: sum}}, Pools: []FleetPool{{Name: "tank", Unbound: []string{hostile}}}}
	}
	s.SearchHost = func(context.Context, string, Search) (Matches, error) { return Matches{}, errors.New("no answer") }
	d := open(t, s, "/")
	onlyText(t, d)
	mustSay(t, d.text("volumes"), "hosts that do not answer", "alert(1)")
}

func TestOneRouterExportsTheCSIDriverCheck(t *testing.T) {
	for _, isLeader := range []bool{true, false} {
		s, m := host(), NewMetrics("")
		s.Fleet = func() Fleet { return Fleet{IsLeader: isLeader} }
		m.Register(s)
		if _, found := samples(t, m)["tarn_csidriver_differs field=attachRequired"]; found != isLeader {
			t.Errorf("leader: %v, exported: %v", isLeader, found)
		}
	}
}
