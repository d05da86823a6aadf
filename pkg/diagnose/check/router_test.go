package check

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
	"github.com/tarn-csi/tarn/pkg/status"
)

func TestOnlyAnEmptyCordonedPoolCanBeRetired(t *testing.T) {
	type state struct {
		sum      status.PoolSummary
		cordoned bool
		current  []report.Entry
		err      error
	}
	for words, change := range map[string]func(*state){
		"can be retired":        func(*state) {},
		"is served by a":        func(s *state) { s.cordoned = false },
		"volumes: 1":            func(s *state) { s.sum.Count = 1 },
		"volumes: 2":            func(s *state) { s.current = make([]report.Entry, 2) },
		"snapshots: 1":          func(s *state) { s.sum.Snapshots = map[string]int{"nfs": 1} },
		"in the trash: 1":       func(s *state) { s.sum.Trash.Volumes = 1 },
		"deleted but needed: 1": func(s *state) { s.sum.Deleted = 1 },
		"cannot be listed":      func(s *state) { s.err = errors.New("timeout") },
		"is locked":             func(s *state) { s.sum.Err = "is locked" },
		"is slow":               func(s *state) { s.sum.Unlisted = "is slow" },
		"has not described":     func(s *state) { s.sum.Name = "other" },
	} {
		s := state{cordoned: true}
		s.sum.Name = "tank"
		change(&s)
		p := hosts.Pool{RoutedPool: config.RoutedPool{Name: "tank", Cordoned: s.cordoned}, Host: &hosts.Host{Name: "a"}}
		fleet := status.Fleet{Hosts: []status.FleetHost{{Summary: status.Summary{Pools: []status.PoolSummary{s.sum}}}}}
		if f := routedPool(p, fleet, func() ([]report.Entry, error) { return s.current, s.err }); !strings.Contains(f.Found, words) {
			t.Errorf("got %+v, want %q", f, words)
		}
	}
}

func TestTheStateOfARunningRouter(t *testing.T) {
	fleet := status.Fleet{Pools: []status.FleetPool{{Name: "fine"}, {Name: "tank", KeyErr: errors.New("another key"), Unbound: []string{"pvc-1"}}}}
	state := status.Host{Fleet: &fleet, CSIDriver: []status.DriverField{{Name: "fine"}, {Name: "attachRequired", Has: "false", Needs: "true"}}}
	list := AddRouterProblems(nil, state.Problems(time.Now()), nil)
	want(t, named(t, list, keyLine), Fail, "another key")
	want(t, named(t, list, "placements of pool tank"), Warn, "pvc-1")
	want(t, named(t, list, "csidriver"), Warn, "attachRequired")
	want(t, named(t, AddRouterProblems(nil, nil, admin.ErrNotRunning), "router"), Warn, "not checked")
}

func TestASingleHostBehindARouterNeedsNoPartner(t *testing.T) {
	c := newTestChecker(t, nil, nil)
	c.cfg.Hosts = config.Hosts{{Name: "a"}}
	if list := c.Directories(nil, nil); Worst(list) != OK {
		t.Errorf("got %+v", list)
	}
	c.cfg.Directory.Servers = []string{"192.0.2.11:9806"}
	want(t, named(t, c.Directories(nil, nil), "hosts of pool tank"), Warn, "cannot move")
}
