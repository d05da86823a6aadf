package hosts

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
)

func TestLocateRefusesUnlessOneListedHostServesThePool(t *testing.T) {
	serves := func(name string, generation uint64) *Host {
		return &Host{Server: name, Name: name, Reports: []directory.Report{{
			Key: directory.Key{Pool: "tank", Protocol: "nfs"}, State: directory.Online, Host: name, GUID: name,
			Lineage: directory.Lineage{Generation: generation, GUIDs: []string{"a", name}},
		}}}
	}
	unrelated, exported := serves("b", 0), serves("a", 0)
	unrelated.Reports[0].GUIDs, exported.Reports[0].State = nil, directory.Exported
	s := New(Config{RetiredPools: []string{"old"}, Routing: config.Routing{Pools: []config.RoutedPool{{Name: "tank", Hosts: []string{"a", "b"}}}}})
	// The steps share the set, which remembers the promotion.
	for _, step := range []struct {
		pool  string
		hosts []*Host
		kind  error
		text  string
	}{
		{"tank", []*Host{serves("a", 0)}, nil, "on a"},
		{"other", nil, fault.Unavailable, "not configured"},
		{"old", nil, fault.NotFound, "retired"},
		{"tank", []*Host{serves("a", 0), serves("b", 0)}, fault.Unavailable, "both serve it"},
		{"tank", []*Host{unrelated}, fault.Unavailable, "the host at a had another ZFS pool"},
		{"tank", []*Host{exported, unrelated}, nil, "on b"},
		{"tank", []*Host{serves("c", 0)}, fault.Unavailable, "only the host at c"},
		{"tank", []*Host{serves("a", 0), serves("b", 1)}, nil, "on b"},
		{"tank", []*Host{serves("a", 0)}, fault.Unavailable, "before a promotion"},
	} {
		s.hosts = step.hosts
		s.locateAll()
		p, err := s.Locate(step.pool)
		got := fmt.Sprint(err)
		if err == nil {
			got = "on " + p.Host.Name
		}
		if !errors.Is(err, step.kind) || !strings.Contains(got, step.text) {
			t.Errorf("got %q, want %q with the kind %v", got, step.text, step.kind)
		}
	}
}

func TestLocateNeverReturnsToAReplacedImport(t *testing.T) {
	host := func(name, id string, replaces ...string) *Host {
		r := directory.Report{Key: directory.Key{Pool: "tank", Protocol: "nfs"}, State: directory.Exported, Host: name}
		if id != "" {
			r.State, r.GUID, r.Import, r.Replaces = directory.Online, "1", id, replaces
		}
		return &Host{Server: name, Name: name, Reports: []directory.Report{r}}
	}
	s := New(Config{Routing: config.Routing{Pools: []config.RoutedPool{{Name: "tank", Hosts: []string{"a", "b"}}}}})
	for i, step := range []struct {
		hosts []*Host
		want  string
	}{
		{[]*Host{host("a", "1"), host("b", "")}, "served by a"},
		{[]*Host{host("b", "2")}, "served by b"},
		{[]*Host{host("a", "1"), host("b", "2")}, "served by b"},
		{[]*Host{host("a", "1")}, "reset a"},
		{[]*Host{host("a", "3")}, "served by a"},
		{[]*Host{host("a", "3"), host("b", "4", "a/3")}, "served by b"},
	} {
		s.hosts = step.hosts
		s.locateAll()
		p, err := s.Locate("tank")
		got := fmt.Sprint(err)
		if err == nil {
			got = "served by " + p.Host.Name
		}
		if !strings.Contains(got, step.want) {
			t.Errorf("step %d: got %q, want %q", i, got, step.want)
		}
	}
}
